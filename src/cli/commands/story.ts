// `story` shows the causal history of a business case as a chronological list.
import { setTimeout as sleep } from 'node:timers/promises'
import { Command } from 'commander'
import type { StoryOptions } from '../../api/node-api.ts'
import {
  askedAgain,
  describeCall,
  type Story,
  type StoryBox,
  summarizeStory,
  waitsOf,
} from '../../api/status/story-api.ts'
import type { StoryWait } from '../../api/status/story-waits.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { stringifyStored } from '../../core/json/deep-json.ts'
import { counted } from '../../core/text/counted.ts'
import { type CommandContext, createPaint, type Io, write, writeJson } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { showText } from '../output/show-value.ts'
import { addPeerOptions, addTargetOptions, type TargetFlags, withMemberClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node story order o-300
  $ glyn-node story order o-300 --json | jq '.waits[] | {owner, name, state, reason}'

  # Trace the second event of that order
  $ glyn-node story order/o-300/2

  # Trace a command id or a correlation id
  $ glyn-node story 01a2b3c4-…`

interface StoryFlags extends TargetFlags {
  readonly json?: boolean
}

export function createStoryCommand({ io }: CommandContext): Command {
  const command = new Command('story')
    .description(
      'Traces an aggregate, an event or a command through its causes and effects, and says what it is waiting for.',
    )
    .argument(
      '<type>',
      'the aggregate type; or, as the only argument, an event id, command id or correlation id',
    )
    .argument('[id]', 'the aggregate id')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addPeerOptions(addTargetOptions(command)).action(
    async (type: string, id: string | undefined, flags: StoryFlags) => {
      await withMemberClient(io, flags, async client => {
        const of = id === undefined ? type : aggregateName({ type, id })
        if (flags.json === true) await writeJson(io.stdout, await client.story(of))
        else await printStory(io, options => client.story(of, options))
      })
    },
  )
}

/** While the node's search is unfinished, a terminal repeats its request for about five seconds. */
const repeats = { max: 20, intervalMs: 250 }

/** A terminal shows the linked steps at once, and then what the search adds. A pipe gets one story. */
async function printStory(io: Io, ask: (options?: StoryOptions) => Promise<Story>): Promise<void> {
  if (io.stdout.isTTY !== true) return await write(io.stdout, formatStory(io, await ask()))
  const linked = await ask({ linkedOnly: true })
  const paint = createPaint(io, io.stdout)
  const searching = paint('dim', 'Searching for the commands of handlers and other clients …')
  await write(io.stdout, `${formatStory(io, { ...linked, notes: [] })}\n${searching}\n`)
  let story = await ask()
  for (let count = 0; story.isSearching === true && count < repeats.max; count += 1) {
    await sleep(repeats.intervalMs)
    story = await ask()
  }
  const shown = new Set(linked.boxes.map(box => box.id))
  const more = story.boxes.filter(box => !shown.has(box.id)).length
  const notes = story.notes.map(note => `${paint('yellow', showText(note))}\n`).join('')
  await write(
    io.stdout,
    more === 0
      ? `Found no more steps.\n${notes}`
      : `Found ${counted(more, 'more step')}:\n\n${formatStory(io, story)}`,
  )
}

/** The maximum number of characters of event data that are shown. */
const dataMax = 100

function formatStory(io: Io, story: Story): string {
  const paint = createPaint(io, io.stdout)
  const { boxes, lanes, notes } = story
  const startMs = Math.min(...boxes.map(({ time }) => Date.parse(time)))
  const times = boxes.map(({ time }) => sinceStart(Date.parse(time) - startMs))
  const timeWidth = Math.max(0, ...times.map(({ length }) => length))
  const laneWidth = Math.max(0, ...lanes.map(({ name }) => showText(name).length))
  const margin = ' '.repeat(timeWidth + laneWidth + 4)
  const text = boxes.flatMap((box, index) => {
    const name = showText(lanes[box.lane]?.name ?? '').padEnd(laneWidth)
    const [first = '', ...more] = linesOf(box, paint)
    return [
      `${(times[index] ?? '').padStart(timeWidth)}  ${box.kind === 'step' ? paint('dim', name) : name}  ${first}`,
      ...more.map(line => margin + line),
    ]
  })
  const waits = waitsOf(story).map(wait => withProgram(io, wait))
  const summary = summarizeStory({ ...story, waits }, clockTime).map(showText)
  return `${[paint('bold', showText(story.about.id)), ...text, '', ...notes.map(note => paint('yellow', showText(note))), ...summary].join('\n')}\n`
}

/** Spells the wait's command so that it runs when pasted. Its operands are the application's data, and stay as they are. */
export const withProgram = (io: Io, wait: StoryWait): StoryWait => ({
  ...wait,
  resolve: wait.resolve?.replace(/^\S+ \S+/, start => asCalled(io, start)) ?? null,
})

const callColors = {
  waits: 'yellow',
  done: 'green',
  failed: 'red',
  timedOut: 'yellow',
  abandoned: 'dim',
} as const

function linesOf(box: StoryBox, paint: ReturnType<typeof createPaint>): readonly string[] {
  const { kind, title, data, reason, commands, timers, calls, isEnd, endReason } = box
  if (kind === 'refusal') return [paint('red', `refused ${showText(title)}: ${showText(reason ?? '')}`)]
  if (endReason !== undefined) return [paint('yellow', showText(`${title}: ${endReason}`))]
  if (kind === 'event') {
    const json = stringifyStored(data) ?? ''
    const shown = json.length > dataMax ? `${json.slice(0, dataMax)} …` : json
    return [`${paint('bold', showText(title))} ${paint('dim', showText(shown))}`]
  }
  const decided = [
    ...commands.map(({ aggregate, command, state, reason: why }) => {
      const sent = showText(`→ ${command} ${aggregateName(aggregate)}`)
      if (state === 'refused') return paint('red', `${sent} was refused: ${showText(why ?? '')}`)
      return state === 'waits' ? paint('yellow', `${sent} has no answer yet`) : sent
    }),
    ...timers.map(({ name, due, state, commands: later }) => {
      const what = later.map(({ aggregate, command }) => `${command} ${aggregateName(aggregate)}`).join(', ')
      const when = { waits: `at ${clockTime(due)}`, fired: 'fired', cancelled: 'was cancelled' }[state]
      return paint(
        state === 'waits' ? 'yellow' : 'dim',
        showText(`timer ${name} ${when}: ${what || askedAgain}`),
      )
    }),
    ...(calls ?? []).map(call => paint(callColors[call.state], showText(describeCall(call, box, clockTime)))),
  ]
  if (calls !== undefined) {
    if (reason !== null)
      return [...decided, paint('red', `${isEnd ? 'failed' : 'stopped'}: ${showText(reason)}`)]
    return isEnd ? [...decided, paint('green', 'finished')] : decided
  }
  const outcome = [
    ...(reason === null ? [] : [paint('red', `failed: ${showText(reason)}`)]),
    ...(isEnd ? [paint('green', 'finished')] : []),
  ]
  return [paint('dim', `received ${showText(title)}`), ...decided, ...outcome]
}

/** Formats an offset as `+0.7 s` or `+3 min 1 s`. */
function sinceStart(ms: number): string {
  const seconds = ms / 1000
  if (seconds < 60) return `+${seconds.toFixed(1)} s`
  const minutes = Math.floor(seconds / 60)
  if (minutes < 60) return `+${minutes} min ${Math.floor(seconds % 60)} s`
  const hours = Math.floor(minutes / 60)
  return hours < 48 ? `+${hours} h ${minutes % 60} min` : `+${Math.floor(hours / 24)} d ${hours % 24} h`
}

/** Formats a UTC time as `2026-01-31T08:31:04Z`. */
export const clockTime = (iso: string): string => `${iso.slice(0, 19)}Z`

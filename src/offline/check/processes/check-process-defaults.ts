// Names what a process manager of release 0.12.0 does differently after the upgrade, with edits that load on both
// releases. A replay shows the timers that the history reaches, and the source shows those of the other branches.
import { basename, dirname } from 'node:path'
import { indexesAfter, type Tokens, tokensOf, wholeLiteralAt } from '../../../core/code/source-tokens.ts'
import type { AnyProcess } from '../../../readers/process/define-process.ts'
import { instanceType, normalizeReaction } from '../../../readers/process/process-aggregate.ts'
import { isAbbreviation } from '../../../readers/process/time-zone.ts'
import type { CheckContext } from '../context.ts'
import { type ReleaseFinding, risk } from '../finding.ts'
import { type Definition, sourceOf } from '../release.ts'

const changes = {
  late: [
    'sets a timer for a date without `late`. Release 0.12.0 drops it if the date has passed, and this release fires it',
    "Add `late: 'forever'` if it is a deadline, or `late: '0s'` to keep dropping it.",
  ],
  keep: [
    'sets a schedule without `keep`. Release 0.12.0 restarts it when it is set again, and this release continues it',
    'Add `keep: true`, or `keep: false` to keep restarting it.',
  ],
  lateDelay: [
    'passes `late` to `after` without `since`. Release 0.12.0 ignores it, and this release fails the step',
    'Remove `late`, because a delay always fires.',
  ],
  timeZone: [
    'names a time zone by an abbreviation, which this release refuses for new timers',
    'Use the name of a region, such as Europe/London.',
  ],
} as const

export type ChangedDefault = keyof typeof changes

/** Whether the process manager has run in this cluster, but never on this release. */
export const isUpgrade = ({ history }: CheckContext, { storedName }: Definition<AnyProcess>): boolean =>
  history.checkpoints.startOf(storedName) === undefined &&
  (history.checkpoints.hasRun(storedName) || history.count([instanceType(storedName)]) > 0)

/** Returns a process manager that behaves like this one, and adds the changed defaults that its timers use to `used`. */
export function watchDefaults(process: AnyProcess, used: Set<ChangedDefault>): AnyProcess {
  function react(...input: Parameters<AnyProcess['react']>): unknown {
    const reaction = process.react(...input)
    for (const { moment, hasLateLimit, every, keep, catchUp } of normalizeReaction(reaction).actions.timers) {
      if (moment !== undefined && hasLateLimit === undefined) used.add('late')
      if (every !== undefined && (keep ?? catchUp) === undefined) used.add('keep')
    }
    return reaction
  }
  return Object.create(process, { react: { value: react } }) as AnyProcess
}

export function checkDefaults(
  process: Definition<AnyProcess>,
  replayed: ReadonlySet<ChangedDefault>,
): readonly ReleaseFinding[] {
  const parts = process.parts.filter(({ file }) => !file.endsWith('.sql'))
  const written = parts.flatMap(part =>
    defaultsIn(tokensOf(sourceOf(part), part.file)).map(change => ({ change, file: part.file })),
  )
  const others = [...replayed].filter(change => !written.some(one => one.change === change))
  return [...written, ...others.map(change => ({ change, file: parts[0]?.file ?? '' }))].map(
    ({ change, file }) =>
      risk('timers', process, `${shownFile(file)} ${changes[change][0]}`, changes[change][1]),
  )
}

export const shownFile = (file: string): string => `${basename(dirname(file))}/${basename(file)}`

function defaultsIn(tokens: Tokens): readonly ChangedDefault[] {
  const lacks = (names: readonly string[]) => (options: Tokens) => !names.some(name => options.includes(name))
  const delays = optionsOf(tokens, 'after')
  const dated = [...optionsOf(tokens, 'at'), ...delays.filter(options => options.includes('since'))]
  const hasLateDelay = delays
    .filter(lacks(['since']))
    .some(options => indexesAfter(options, 'late', ':').length > 0)
  const zones = indexesAfter(tokens, 'timeZone', ':').map(index => wholeLiteralAt(tokens, index) ?? '')
  return [
    ...(dated.some(lacks(['late', 'skipAfter'])) ? (['late'] as const) : []),
    ...(optionsOf(tokens, 'every').some(lacks(['keep', 'catchUp'])) ? (['keep'] as const) : []),
    ...(hasLateDelay ? (['lateDelay'] as const) : []),
    ...(zones.some(isAbbreviation) ? (['timeZone'] as const) : []),
  ]
}

/** Returns the third argument of each call of this function, unless only running the code can tell its fields. */
function optionsOf(tokens: Tokens, name: string): readonly Tokens[] {
  return indexesAfter(tokens, name, '(').flatMap(start => {
    if (['.', '?.', 'function'].includes(tokens[start - 3] ?? '')) return []
    const parts: string[][] = [[]]
    let depth = 0
    for (const token of tokens.slice(start)) {
      if (['(', '[', '{'].includes(token)) depth += 1
      if ([')', ']', '}'].includes(token)) depth -= 1
      if (depth < 0) break
      if (depth === 0 && token === ',') parts.push([])
      else parts.at(-1)?.push(token)
    }
    const [, sends, options = []] = parts
    const isSpread = options.join('').includes('...')
    return sends !== undefined && (options[0] ?? '{') === '{' && !isSpread ? [options] : []
  })
}

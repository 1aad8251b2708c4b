// `forget` destroys a subject's keys on every node, and shows which members and read models have confirmed.

import { Command } from 'commander'
import type { KeyCopyReport, LostKeys, MemberMemory, SubjectReport } from '../../api/node-api.ts'
import { aggregateName } from '../../core/aggregate/aggregate-name.ts'
import { GlynError } from '../../core/errors.ts'
import { counted } from '../../core/text/counted.ts'
import { asOperand } from '../../machine/shell-syntax.ts'
import { parseDuration } from '../arguments/parse-arguments.ts'
import { type CommandContext, createPaint, type Io, write, writeJson, writeLine } from '../io.ts'
import { asCalled } from '../output/as-called.ts'
import { confirm, requireTerminal } from '../output/confirm.ts'
import { showText } from '../output/show-value.ts'
import { formatTable } from '../output/table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const forgetting = { what: 'forgetting', done: 'forgotten' }

const examples = `
Examples:
  # First give the person a copy of their data, if they have asked for one
  $ glyn-node events --subject customer-4711

  $ glyn-node forget customer-4711

  # Show what is still pending, and when it is due
  $ glyn-node forget customer-4711 --status

  # Finish an erasure although older events in plain text remain
  $ glyn-node forget customer-4711 --accept-unencrypted

  # List the keys that events need but no member has
  $ glyn-node forget --lost-keys --status

  # Declare those keys lost, so that queries skip their events
  $ glyn-node forget --lost-keys

WARNING: This cannot be undone. No node and no backup of glyn-node can read the
subject's personal fields again, and clients can store no new data for the
subject. A node that is down destroys its keys when it returns, before it serves
any data.

Each node rebuilds the queries that have read those fields, while their old
version answers. The output ends with the copies that you must erase yourself,
such as external read models and logs. See docs/build/erasure.md.

Exit code: 0 if the keys have left every member and the key copy (--keys-to),
and every read model and result of an activity is clean. 4 while any of these is
pending at the timeout; the work then continues. Also 4 while older events have the subject's data in
plain text, until you remove or accept them.`

interface ForgetFlags extends TargetFlags {
  readonly lostKeys?: boolean
  readonly yes?: boolean
  readonly force?: boolean
  readonly acceptUnencrypted?: boolean
  readonly status?: boolean
  readonly timeout?: string
  readonly json?: boolean
}

export function createForgetCommand({ io, setExitCode }: CommandContext): Command {
  const command = new Command('forget')
    .description('Erases personal data, by destroying the encryption keys of a subject on every node.')
    .argument('[subject]', 'the subject, as returned by the `subject` function of the aggregate')
    .option('--lost-keys', 'instead of a subject: declare the keys that no member has as lost')
    .option('--yes', 'skip the confirmation prompt')
    .option('--status', 'only show the status, and change nothing')
    .option('--force', 'forget the subject even if no data is encrypted for it')
    .option('--accept-unencrypted', "accept that the subject's older events in plain text remain")
    .option(
      '--timeout <duration>',
      'how long to wait for members and read models (default: 10s), or to scan the history for lost keys (default: 10m)',
    )
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  return addTargetOptions(command).action(async (subject: string | undefined, flags: ForgetFlags) => {
    if ((subject === undefined) === (flags.lostKeys !== true)) {
      throw new GlynError('INVALID_ARGUMENT', 'name either a subject or --lost-keys')
    }
    if (flags.acceptUnencrypted === true && (subject === undefined || flags.status === true))
      throw new GlynError('INVALID_ARGUMENT', '--accept-unencrypted needs a subject, and excludes --status')
    if (subject === undefined) return await forgetLostKeys(io, flags)
    const timeoutMs = parseDuration('--timeout', flags.timeout ?? '10s')
    await withControlClient(io, flags, async client => {
      if (flags.status !== true && flags.yes !== true) {
        requireTerminal(io, forgetting)
        // A misspelt subject has no data, so do not tell the user that its data will become unreadable.
        if (flags.force !== true && isUnknown(await client.forgetStatus(subject, { timeoutMs })))
          throw new GlynError(
            'ENTITY_NOT_FOUND',
            `${nothingFor(subject)}; check the spelling, or add --force`,
          )
        await confirm(
          io,
          subject,
          `The personal data of ${subject} will become permanently unreadable, on every node.`,
          forgetting,
        )
      }
      const report =
        flags.status === true
          ? await client.forgetStatus(subject, { timeoutMs })
          : await client.forget(subject, {
              timeoutMs,
              force: flags.force === true,
              ...(flags.acceptUnencrypted === true && { acceptUnencrypted: true }),
            })
      if (!report.complete) setExitCode(4)
      if (flags.json === true) await writeJson(io.stdout, report)
      else await show(io, report, { isStatus: flags.status === true })
    })
  })
}

/** Finds the missing keys, asks for confirmation, and declares them lost. */
async function forgetLostKeys(io: Io, flags: ForgetFlags): Promise<void> {
  const timeoutMs = parseDuration('--timeout', flags.timeout ?? '10m')
  await withControlClient(io, flags, async client => {
    const found = await client.lostKeys({ timeoutMs })
    const hasMore = flags.status !== true && found.keys > 0
    if (flags.json !== true) await write(hasMore ? io.stderr : io.stdout, describeLostKeys(found))
    if (hasMore && flags.yes !== true) {
      await confirm(
        io,
        'lost',
        'Copies of these keys that turn up later are destroyed, and their events stay unreadable.',
        forgetting,
      )
    }
    const lost = hasMore ? await client.forgetLostKeys({ timeoutMs }) : found
    if (flags.json === true) await writeJson(io.stdout, lost)
    else if (hasMore)
      await writeLine(
        io.stdout,
        `${counted(lost.keys, 'key is', 'keys are')} declared lost; readers will skip ${counted(lost.events, 'event')}`,
      )
  })
}

function describeLostKeys({ keys, events, aggregates, notAsked }: LostKeys): string {
  const silent =
    notAsked.length === 0
      ? ''
      : `${notAsked.join(', ')} did not report their keys. Start these members first, or remove those that are permanently lost\n`
  if (keys === 0) return `no key is missing\n${silent}`
  const named = aggregates.map(aggregateName).join(', ')
  return `${counted(keys, 'key is', 'keys are')} missing, and ${counted(events, 'event')} cannot be read without ${keys === 1 ? 'it' : 'them'}. Affected: ${showText(named)}${aggregates.length < keys ? ' and others' : ''}\n${silent}`
}

/** Returns true if every member reports that it has no data for the subject and never had any. */
const isUnknown = ({ members, unencrypted }: SubjectReport): boolean =>
  unencrypted === undefined && members.every(({ state, keys }) => state === 'remembers' && keys === 0)

const nothingFor = (subject: string): string =>
  `nothing is encrypted for the subject ${JSON.stringify(subject)} on any member`

async function show(io: Io, report: SubjectReport, { isStatus }: { isStatus: boolean }): Promise<void> {
  const paint = createPaint(io, io.stdout)
  const rows = report.members.map(member => [
    member.name,
    member.peerId,
    paint(member.state === 'forgotten' ? 'green' : 'yellow', formatState(member)),
    member.keys === null ? '' : String(member.keys),
    noteOf(member),
  ])
  await write(io.stdout, formatTable(io, ['node', 'peer id', 'state', 'keys', 'note'], rows))
  if (report.keyCopy !== undefined) await writeLine(io.stdout, describeKeyCopy(report.keyCopy))
  for (const { node, query, text } of report.readModels)
    await writeLine(io.stdout, showText(`${query === null ? '' : `query ${query} on `}${node}: ${text}`))
  for (const text of report.unfinishedWork ?? []) await writeLine(io.stdout, showText(text))
  for (const { text } of report.unencrypted ?? []) await writeLine(io.stdout, showText(text))
  await writeLine(io.stdout, sumUp(io, report, isStatus))
  const { notReached } = report
  if (notReached.length === 0) return
  await writeLine(io.stdout, `\nforget cannot erase these copies, so check them yourself:`)
  for (const { text, nodes } of notReached) {
    const where = nodes.length === report.members.length ? '' : ` (on ${nodes.join(', ')})`
    await writeLine(io.stdout, `- ${showText(text)}${where}`)
  }
}

const describeKeyCopy = ({ location, isRemoved, problem }: KeyCopyReport): string =>
  showText(`key copy ${location}: ${isRemoved ? 'the keys are removed' : `pending, because ${problem}`}`)

const formatState = ({ state }: MemberMemory): string =>
  state === 'forgotten' ? 'has forgotten' : state === 'remembers' ? 'remembers' : 'has not confirmed'

function noteOf({ state, untold, error }: MemberMemory): string {
  if (state === 'unknown') return `destroys its keys when it returns (${error ?? 'it did not answer'})`
  if (error !== null) return `could not check whether the erasure is recorded in its logs (${error})`
  if (untold !== null && untold > 0)
    return `the erasure is not yet recorded for ${counted(untold, 'aggregate')}`
  return ''
}

function sumUp(io: Io, report: SubjectReport, isStatus: boolean): string {
  const { subject, complete, members } = report
  if (isStatus && isUnknown(report)) return `${nothingFor(subject)}; check the spelling`
  const everyMember = members.length === 1 ? 'the only member' : `all ${members.length} members`
  if (complete) return `${subject} is forgotten on ${everyMember}`
  const count = members.filter(({ state }) => state === 'forgotten').length
  if (count === 0 && isStatus) return `${subject} is not forgotten`
  const check = `\`${asCalled(io, 'glyn-node forget')} --status ${asOperand(subject)}\``
  if (count === members.length && report.keyCopy?.isRemoved === false)
    return `the keys of ${subject} are destroyed on ${everyMember}, but a restore could still bring them back. The cluster keeps trying; check with ${check}`
  if (count === members.length && report.unencrypted?.some(({ aggregate }) => aggregate !== null))
    return `the keys of ${subject} are destroyed, but the events above stay readable. Remove them and check with ${check}, or run forget again with --accept-unencrypted`
  if (count === members.length && report.unencrypted !== undefined)
    return `the keys of ${subject} are destroyed, but older events may have data in plain text. Check with ${check}`
  if (report.readModels?.some(({ state }) => state === 'blocked'))
    return `the keys of ${subject} are destroyed, but read models keep the data until you act as shown above. Then check with ${check}`
  if (count === members.length && report.unfinishedWork !== undefined)
    return `the keys of ${subject} are destroyed, but the work above keeps derived data until it ends. Check with ${check}`
  if (count === members.length)
    return `the keys of ${subject} are destroyed on ${everyMember}; read models will follow automatically. Check with ${check}`
  return `${subject} is forgotten on ${count} of ${members.length} members; the others will follow automatically. Check with ${check}`
}

// `members` lists the cluster's members and removes them.
import { Command } from 'commander'
import type { NodeStatus } from '../../api/node-api.ts'
import { suggesting } from '../../api/suggest.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { GlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/format.ts'
import { asCalled } from '../as-called.ts'
import { fewerCopies } from '../copies-left.ts'
import { fullCopyLostWithout, statusIfAllowed, writeWarning } from '../full-copy-warning.ts'
import { type CommandContext, createPaint, type Io, isWanted, write, writeJson, writeLine } from '../io.ts'
import { formatRemoved, formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node members
  $ glyn-node members --all                              with those that were removed
  $ glyn-node members remove 12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X

Remove a member that never comes back: its identity is refused for ever, and its replicas go to others. If that makes something worse, the command says so and asks; --yes answers.`

type MembersFlags = TargetFlags & { readonly all?: boolean; readonly json?: boolean }

export function createMembersCommand({ io }: CommandContext): Command {
  const members = new Command('members')
    .description('Lists the members of the cluster, or removes one for ever.')
    .option('--all', 'also those that were removed')
    .option('--json', 'one JSON array, of all')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(members).action(async (flags: MembersFlags) => {
    const [other] = members.args
    if (other !== undefined) {
      const text = `members has no command ${JSON.stringify(other)}; allowed: remove <peer-id>, or nothing to list them`
      throw new GlynError('INVALID_ARGUMENT', text)
    }
    await withControlClient(io, flags, async client => {
      const status = await client.status()
      if (flags.json === true) return await writeJson(io.stdout, status.members)
      const paint = createPaint(io, io.stdout)
      const present = status.members.filter(({ state }) => flags.all === true || state !== 'removed')
      const rows = present.map(member => [
        member.name,
        member.peerId,
        member.state,
        member.role,
        member.state === 'removed' ? '' : member.reachable ? 'yes' : paint('red', 'no'),
        member.addresses,
      ])
      await write(
        io.stdout,
        formatTable(io, ['name', 'peer id', 'state', 'role', 'reachable', 'addresses'], rows),
      )
      const hidden = status.members.length - present.length
      if (hidden > 0) await writeLine(io.stdout, paint('dim', asCalled(io, formatRemoved(hidden))))
    })
  })

  members
    .command('remove')
    .description('Removes a member for ever: its identity can never come back.')
    .argument('<peer-id>', 'as `glyn-node members` shows it')
    .option('--yes', 'do not ask')
    .action(async (peerId: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<MembersFlags & { readonly yes?: boolean }>()
      await withControlClient(io, flags, async client => {
        if (flags.yes === true) await warnOfLastFullCopy(io, client, peerId)
        else await warn(io, removalWarnings(await client.status(), peerId))
        await suggesting({ ENTITY_NOT_FOUND: peerId }, client.removeMember(peerId))
        if (flags.json === true) await writeJson(io.stdout, { removed: peerId })
        else await writeLine(io.stdout, `removed ${peerId}; its seats go to other members`)
      })
    })
  return members
}

/** Prompts on a terminal. A script continues without a prompt and finds the warnings in its log. */
async function warn(io: Io, warnings: readonly string[]): Promise<void> {
  if (warnings.length === 0) return
  for (const text of warnings) await writeWarning(io, text)
  if (await isWanted(io, 'This removes the member for ever')) return
  throw new GlynError('INVALID_ARGUMENT', 'nothing was removed: the answer was not yes')
}

/** `--yes` skips the question, but a script's log still gets this warning. */
async function warnOfLastFullCopy(
  io: Io,
  client: Pick<ControlClient, 'status'>,
  peerId: string,
): Promise<void> {
  const status = await statusIfAllowed(client)
  const lost = status === null ? null : fullCopyLostWithout(status, peerId)
  if (lost !== null) await writeWarning(io, lost)
}

/**
 * Describes the risks of removing a member. The node itself refuses a removal that would stop a partition immediately.
 */
export function removalWarnings(
  status: Pick<NodeStatus, 'cluster' | 'members' | 'partitions'>,
  peerId: string,
): string[] {
  const { members, partitions } = status
  const member = members.find(one => one.peerId === peerId)
  if (member === undefined || member.state === 'removed') return []
  const { name } = member
  /** Other members may reach a member that this node cannot. Older releases do not report that. */
  const isReachable = (id: string): boolean =>
    members.some(
      ({ peerId: one, reachable, noContactWith = [] }) =>
        one === id && (reachable || noContactWith.length > 0),
    )
  const held = partitions.filter(
    ({ id, voters, learners }) => id > 0 && [...voters, ...learners].includes(peerId),
  )
  const stopped = held.filter(({ voters }) => 2 * voters.filter(isReachable).length <= voters.length)
  const warnings: string[] = []
  if (isReachable(peerId) && held.length > 0)
    warnings.push(
      `${name} is running. \`glyn-node leave\` there moves its replicas to other members first; removed now, partition ${idsOf(held)} has a copy less until others have caught up`,
    )
  if (stopped.length > 0)
    warnings.push(
      `partition ${idsOf(stopped)} has no majority now. Without ${name}, only its other missing voters can bring it back`,
    )
  const fewer = fewerCopies(status, peerId)
  if (fewer !== null) warnings.push(fewer)
  const lost = fullCopyLostWithout(status, peerId)
  if (lost !== null) warnings.push(lost)
  return warnings
}

const idsOf = (partitions: readonly { readonly id: number }[]): string =>
  formatIds(partitions.map(({ id }) => id))

// `members` lists the cluster's members and removes them.

import { Command } from 'commander'
import { suggesting } from '../../api/input/suggest.ts'
import type { NodeStatus } from '../../api/node-api.ts'
import type { ControlClient } from '../../client/control-client.ts'
import { GlynError } from '../../core/errors.ts'
import { formatIds } from '../../core/text/format.ts'
import { refuseOtherCommand } from '../arguments/refuse-other-command.ts'
import { fewerCopies } from '../cluster/copies-left.ts'
import {
  fullCopyLostWithout,
  refuseInScript,
  statusIfAllowed,
  writeWarning,
} from '../cluster/full-copy-warning.ts'
import { type CommandContext, createPaint, type Io, isWanted, write, writeJson, writeLine } from '../io.ts'
import { formatRemoved, formatTable } from '../output/table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node members
  $ glyn-node members remove 12D3KooWPjceQrSwdWXPyLLeABRXmuqt69Rg3sBYbU1Nft9HyQ6X

Remove a member only if it will never return. Its identity is refused
permanently, and its replicas move to other members. If the removal is risky,
the command warns you and asks for confirmation. For a running node, use
\`glyn-node leave\` instead. See
docs/runbooks/node-and-disk-faults.md#replace-a-node.`

type MembersFlags = TargetFlags & { readonly all?: boolean; readonly json?: boolean }

export function createMembersCommand({ io }: CommandContext): Command {
  const members = new Command('members')
    .description('Lists the members of the cluster, or removes one permanently.')
    .option('--all', 'include removed members')
    .option('--json', 'print all members, including removed ones, as JSON')
    .allowExcessArguments()
    .addHelpText('after', examples)
  addTargetOptions(members).action(async (flags: MembersFlags) => {
    refuseOtherCommand(members, 'remove <peer-id>')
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
      if (hidden > 0) await writeLine(io.stdout, paint('dim', formatRemoved(hidden)))
    })
  })

  members
    .command('remove')
    .description('Removes a member permanently. It cannot rejoin with the same identity.')
    .argument('<peer-id>', 'the peer id, as shown by `glyn-node members`')
    .option('--yes', 'skip the confirmation prompt')
    .action(async (peerId: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<MembersFlags & { readonly yes?: boolean }>()
      await withControlClient(io, flags, async client => {
        if (flags.yes === true) await warnOfLostCopies(io, client, peerId)
        else {
          const status = await client.status()
          refuseInScript(io, fullCopyLostWithout(status, peerId))
          await warn(io, removalWarnings(status, peerId))
        }
        await suggesting({ ENTITY_NOT_FOUND: peerId }, client.removeMember(peerId))
        if (flags.json === true) await writeJson(io.stdout, { removed: peerId })
        else await writeLine(io.stdout, `removed ${peerId}; other members take over its partitions`)
      })
    })
  return members
}

/** Prompts on a terminal. A script continues without a prompt and finds the warnings in its log. */
async function warn(io: Io, warnings: readonly string[]): Promise<void> {
  if (warnings.length === 0) return
  for (const text of warnings) await writeWarning(io, text)
  if (await isWanted(io, 'This removes the member permanently')) return
  throw new GlynError('INVALID_ARGUMENT', 'nothing was removed, because you did not confirm')
}

/** `--yes` skips the question, but a script's log still gets these warnings. */
async function warnOfLostCopies(
  io: Io,
  client: Pick<ControlClient, 'status'>,
  peerId: string,
): Promise<void> {
  const status = await statusIfAllowed(client)
  if (status === null) return
  for (const text of [fewerCopies(status, peerId), fullCopyLostWithout(status, peerId)])
    if (text !== null) await writeWarning(io, text)
}

/**
 * Describes the risks of removing a member. The node itself refuses a removal that would stop a partition immediately.
 */
export function removalWarnings(
  status: Pick<NodeStatus, 'cluster' | 'members' | 'partitions' | 'database'>,
  peerId: string,
): string[] {
  const { members, partitions } = status
  const member = members.find(one => one.peerId === peerId)
  if (member === undefined || member.state === 'removed') return []
  // The database has every event, so nothing is lost with a node.
  if (status.database !== undefined) return []
  const { name } = member
  /** Other members may reach a member that this node cannot. */
  const isReachable = (id: string): boolean =>
    members.some(
      ({ peerId: one, reachable, noContactWith }) => one === id && (reachable || noContactWith.length > 0),
    )
  const held = partitions.filter(
    ({ id, voters, learners }) => id > 0 && [...voters, ...learners].includes(peerId),
  )
  const stopped = held.filter(({ voters }) => 2 * voters.filter(isReachable).length <= voters.length)
  const warnings: string[] = []
  if (isReachable(peerId) && held.length > 0)
    warnings.push(
      `${name} is running. Run \`glyn-node leave\` on it to move its replicas first. If you remove it now, partition ${idsOf(held)} has one replica fewer until other members have caught up`,
    )
  if (stopped.length > 0)
    warnings.push(
      `partition ${idsOf(stopped)} has no quorum now. If you remove ${name}, only its other missing voters can restore the quorum`,
    )
  const fewer = fewerCopies(status, peerId)
  if (fewer !== null) warnings.push(fewer)
  const lost = fullCopyLostWithout(status, peerId)
  if (lost !== null) warnings.push(lost)
  return warnings
}

const idsOf = (partitions: readonly { readonly id: number }[]): string =>
  formatIds(partitions.map(({ id }) => id))

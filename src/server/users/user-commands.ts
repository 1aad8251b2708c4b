// What differs when a user sends a command: its id is scoped, it names the user, and its outcome shows less.

import { permittedBy, type UserSession } from '../../api/access/users-api.ts'
import { createCommandId } from '../../api/commands/command-id.ts'
import type { ExecuteOptions } from '../../api/node-api.ts'
import { type About, covers } from '../../core/access/rights.ts'
import { sentBy, userCommandIdBytesMax } from '../../core/access/user.ts'
import type { AggregateKey } from '../../core/aggregate/command.ts'
import type { Outcome } from '../../core/aggregate/outcome.ts'
import { callerName } from '../../core/aggregate/system-types.ts'
import { GlynError, isUsedInGroup } from '../../core/errors.ts'
import type { Caller } from '../access/callers.ts'
import { authorize } from './user-caller.ts'
import { limitTimeout } from './user-requests.ts'

/** Checks the permission, and lets the node check it again after each wait. `before` settles when the command may be sent. */
export async function executeAsUser(
  { caller, session }: { readonly caller: Caller; readonly session: UserSession },
  about: About,
  { before, ...options }: ExecuteOptions & { readonly before?: Promise<unknown> | undefined },
  execute: (options: ExecuteOptions) => Promise<Outcome>,
): Promise<Outcome> {
  const { commandId = createCommandId() } = options
  refuseOptions(options, commandId)
  const scopedId = `${session.commandIdScope}${commandId}`
  const scoped = {
    ...options,
    commandId: scopedId,
    metadata: { [callerName]: String(caller.name) },
    [sentBy]: session.current().user,
  }
  const wait = { timeoutMs: limitTimeout(session, options.timeoutMs), signal: options.signal }
  const renew = async (): Promise<number> => {
    await authorize(caller, 'execute', about)
    return session.holdsMs({ verb: 'execute', about })
  }
  try {
    const outcome = await session.inTurn(wait, async timeoutMs => {
      await before
      const permitted = { ...scoped, timeoutMs, [permittedBy]: { holdsMs: await renew(), renew } }
      return await execute(permitted)
    })
    if (outcome.type === 'rejected') return { ...outcome, commandId }
    const events = (await mayReadEvents(session, outcome.aggregate)) ? outcome.events : []
    return { ...outcome, commandId, events: events.map(event => ({ ...event, commandId })) }
  } catch (error) {
    // This message names the other aggregate of the group that has the id already.
    if (!isUsedInGroup(error)) throw error
    throw new GlynError('INVALID_ARGUMENT', `the command id ${commandId} is in use. Use a new command id`)
  }
}

/** The command has taken effect, so a JWT that has expired meanwhile must not turn the reply into an error. */
async function mayReadEvents(session: UserSession, about: AggregateKey): Promise<boolean> {
  try {
    const rights = await session.rightsFor({ verb: 'events', about }, { isOptional: true })
    return covers(rights, 'events', { about })
  } catch (error) {
    if (error instanceof GlynError) return false
    throw error
  }
}

function refuseOptions({ metadata = {}, unless }: ExecuteOptions, commandId: string): void {
  if (Object.keys(metadata).length > 0)
    throw new GlynError('FORBIDDEN', 'a user cannot set metadata. Put the value into the data of the command')
  // Its result shows whether other aggregates have certain events.
  if (unless !== undefined)
    throw new GlynError(
      'FORBIDDEN',
      'a user cannot set `unless`. Use expectedSequence, or check it in `handle`',
    )
  if (commandId.length * 3 > userCommandIdBytesMax && Buffer.byteLength(commandId) > userCommandIdBytesMax)
    throw new GlynError(
      'INVALID_ARGUMENT',
      `commandId has ${Buffer.byteLength(commandId)} bytes; allowed for a user: ${userCommandIdBytesMax}`,
    )
}

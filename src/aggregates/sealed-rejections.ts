// The rejection of a process manager's command is stored permanently, because the process decides on it and it may be
// redelivered after a crash. The rejection may quote personal data: of the command, of the aggregate's state, or of a member
// of its group that the command has used. It is therefore encrypted with the keys of all of those, and erased with any of them.
import { type Rejection, reject } from '../core/aggregate/aggregate.ts'
import type { AggregateKey, CommandEnvelope } from '../core/aggregate/command.ts'
import { type RejectedAt, reasonNotKept } from '../core/aggregate/outcome.ts'
import { subjectUseOf } from '../core/aggregate/subject-use.ts'
import type { SubjectCipher } from '../store/subject-cipher.ts'

/** A rejection in its stored form. */
export interface KeptRejection extends Rejection {
  /** The encrypted message and details. */
  readonly sealed?: string
}

type CommandRef = Pick<CommandEnvelope, 'aggregate' | 'commandId'>

const sealContextOf = ({ aggregate, commandId }: CommandRef) => ({
  aggregate,
  sequence: 0,
  definition: `glyn.outcome/${commandId}`,
})

/** Returns the rejection unchanged if there are no keys. */
export function sealRejection(
  cipher: Pick<SubjectCipher, 'sealState'>,
  { key: aggregate, keys }: { readonly key: AggregateKey; readonly keys: ReadonlySet<string> },
  { rejection, commandId }: { readonly rejection: Rejection; readonly commandId: string },
): KeptRejection {
  if (keys.size === 0) return rejection
  const { code, message, details } = rejection
  const context = { ...sealContextOf({ aggregate, commandId }), keys: [...keys] }
  const sealed = cipher.sealState(JSON.stringify({ message, details }), context)
  return {
    ...reject(code, reasonNotKept),
    ...subjectUseOf(rejection),
    ...(sealed === undefined ? {} : { sealed }),
  }
}

export function openRejection(
  cipher: Pick<SubjectCipher, 'openState'>,
  { sealed, ...rejection }: KeptRejection,
  envelope: CommandRef,
): Rejection & Pick<RejectedAt, 'keys'> {
  const opened = sealed === undefined ? undefined : cipher.openState(sealed, sealContextOf(envelope))
  if (opened === undefined) return rejection
  const { message, details } = JSON.parse(opened.state) as Pick<Rejection, 'message' | 'details'>
  return { ...reject(rejection.code, message, details), ...subjectUseOf(rejection), keys: opened.keys }
}

// Sends batches of external events to the leader of their partition.

import { ownIdPrefix } from '../core/aggregate/system-types.ts'
import { GlynError } from '../core/errors.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { LeaderWait } from '../registry/leader-wait.ts'
import type { Append } from '../store/append.ts'
import type { AggregateHost } from './aggregate-host.ts'
import {
  decodeAppendAnswers,
  decodeAppendRequest,
  encodeAppendAnswers,
  encodeAppendRequest,
  type FramedAppend,
} from './append-frame.ts'
import type { AppendAnswer } from './external-appends.ts'

const appendMethod = 'aggregate.append'

/** `records` come from `encodeAppend`. Returns one answer per record. */
export type RemoteAppends = (request: {
  readonly peerId: string
  readonly partition: number
  readonly records: readonly Uint8Array[]
  readonly timeoutMs: number
}) => Promise<readonly AppendAnswer[]>

export async function requestAppends(
  rpc: Rpc,
  request: Parameters<RemoteAppends>[0],
): Promise<readonly AppendAnswer[]> {
  const { peerId, partition, records, timeoutMs } = request
  const body = encodeAppendRequest(partition, records)
  const answers = decodeAppendAnswers(await rpc.request(peerId, appendMethod, body, { timeoutMs }), partition)
  if (answers.length === records.length) return answers
  const text = `${peerId} answered ${records.length} appends with ${answers.length} answers`
  throw new GlynError('INTERNAL', text)
}

export function serveAppends(
  rpc: Rpc,
  init: {
    readonly host: Pick<AggregateHost, 'append'>
    /** Applies the same validation as the API. Throws an error whose message starts with `where`. */
    readonly checkAppend: (input: FramedAppend, where: string) => FramedAppend
    readonly checkPartition: (partition: number, aggregate: Append['aggregate']) => void
    readonly leaderWait: LeaderWait
    readonly isMember: (peerId: string) => boolean
  },
): void {
  rpc.serve(appendMethod, async (from, body) => {
    const { partition, appends } = decodeAppendRequest(body)
    const checked = appends.map((input, index) => {
      const append = init.checkAppend(input, `append ${index + 1}`)
      init.checkPartition(partition, append.aggregate)
      if (!init.isMember(from)) refuseOwnIds(append)
      return { ...append, partition }
    })
    return encodeAppendAnswers(
      await init.leaderWait.run(partition, () => init.host.append(partition, checked)),
    )
  })
}

/** A client may not use the command ids that are reserved for reactions. */
function refuseOwnIds({ commandId }: FramedAppend): void {
  if (!commandId.startsWith(ownIdPrefix)) return
  const text = `command id is ${JSON.stringify(commandId)}; allowed: one that does not begin with ${ownIdPrefix}`
  throw new GlynError('INVALID_ARGUMENT', text)
}

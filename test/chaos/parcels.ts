// Clients of what does not stay: they pack parcels, close or delete most of them, and come back to old ones. Their calls have a file of their own.
import { appendFileSync } from 'node:fs'
import type { Random } from '../../src/core/clock.ts'
import { isGlynError, toErrorBody } from '../../src/core/errors.ts'
import type { ChaosNode } from './chaos-node.ts'
import type { History } from './history.ts'

export const parcelType = 'parcel'
/** As `config/aggregates/parcel.ts` says. */
export const keepForMs = 2000
const timeoutMs = 2500

/** One try at one node. */
export interface ParcelCall {
  readonly op: 'pack' | 'close' | 'delete' | 'look'
  readonly id: string
  /** Of `pack` and `close`. One that was sent before is a retry. */
  readonly commandId: string | null
  readonly node: string
  readonly invokedAt: number
  readonly endedAt: number
  readonly end:
    | { readonly type: 'accepted'; readonly sequence: number }
    | { readonly type: 'deleted' }
    /** Of each event, its sequence; 0 for the word that they are removed. */
    | { readonly type: 'seen'; readonly sequences: readonly number[] }
    /** OUTCOME_REMOVED or AGGREGATE_ENDED. */
    | { readonly type: 'gone'; readonly code: string }
    | { readonly type: 'unknown'; readonly code: string }
}

type Asked = Pick<ParcelCall, 'op' | 'id' | 'commandId'>

export interface Parcels {
  readonly calls: readonly ParcelCall[]
  /** Errors that are mistakes of ours. */
  readonly mistakes: readonly string[]
  run(random: Random, signal: AbortSignal): Promise<void>
}

export function createParcels(init: {
  readonly history: Pick<History, 'now'>
  readonly path: string
  readonly nodes: () => readonly ChaosNode[]
  readonly think: (random: Random) => Promise<void>
}): Parcels {
  const { history } = init
  const calls: ParcelCall[] = []
  const mistakes: string[] = []
  const sent = new Set<string>()
  let parcels = 0

  async function attempt(
    { lateClient: client }: ChaosNode,
    { op, id, commandId }: Asked,
  ): Promise<ParcelCall['end']> {
    if (op === 'delete') {
      const { isDeleted } = await client.deleteAggregate(parcelType, id, { timeoutMs })
      return isDeleted ? { type: 'deleted' } : { type: 'unknown', code: 'held up' }
    }
    if (commandId === null) {
      const events = await client.loadEvents(parcelType, id, { timeoutMs })
      return {
        type: 'seen',
        sequences: events.map(({ type, sequence }) => (type === 'glyn.Removed' ? 0 : sequence)),
      }
    }
    const retry = sent.has(commandId)
    sent.add(commandId)
    const command = { type: op === 'pack' ? 'Pack' : 'Close', data: {} }
    const outcome = await client.execute(parcelType, id, command, { commandId, retry, timeoutMs })
    return outcome.type === 'accepted'
      ? { type: 'accepted', sequence: outcome.sequence }
      : { type: 'gone', code: outcome.code }
  }

  async function call(asked: Asked, random: Random): Promise<ParcelCall['end']> {
    const nodes = init.nodes()
    const node = nodes[Math.floor(random() * nodes.length)]
    if (node === undefined) throw new Error('there are no nodes')
    const invokedAt = history.now()
    const end = await attempt(node, asked).catch((error: unknown): ParcelCall['end'] => {
      const { code, message } = toErrorBody(error)
      if (code === 'OUTCOME_REMOVED' || code === 'AGGREGATE_ENDED') return { type: 'gone', code }
      if (!isGlynError(error) || /^(INTERNAL|INVALID|UNKNOWN|STORE_CORRUPT|AGGREGATE_)/.test(code))
        mistakes.push(`${node.name}, ${asked.op} of ${asked.id}: ${code} ${message}`)
      return { type: 'unknown', code }
    })
    const made = { ...asked, node: node.name, invokedAt, endedAt: history.now(), end }
    calls.push(made)
    appendFileSync(init.path, `${JSON.stringify(made)}\n`)
    await init.think(random)
    return end
  }

  return {
    calls,
    mistakes,
    async run(random, signal) {
      const packed: Asked[] = []
      const old = (): Asked | undefined => packed[Math.floor(random() * packed.length)]
      while (!signal.aborted) {
        const id = `parcel-${++parcels}`
        let isKnown = true
        for (let item = 1 + Math.floor(random() * 4); item > 0 && isKnown && !signal.aborted; item -= 1) {
          const asked = { op: 'pack', id, commandId: `${id}/${item}` } as const
          isKnown = (await call(asked, random)).type === 'accepted'
          if (isKnown) packed.push(asked)
        }
        // A command that arrives after the end would undo it.
        if (isKnown && random() < 0.4) await call({ op: 'close', id, commandId: `${id}/close` }, random)
        // Old ones: their events may rest in the archive only, or be gone.
        const [chance, earlier] = [random(), old()]
        if (earlier === undefined || signal.aborted) continue
        if (chance < 0.35) await call({ op: 'delete', id: earlier.id, commandId: null }, random)
        else if (chance < 0.7) await call(earlier, random)
        else await call({ op: 'look', id: earlier.id, commandId: null }, random)
      }
    },
  }
}

// Tells a caller that its own write is parked or held. The query has passed that entry, but the answer lacks it.
import { GlynError } from '../../../core/errors.ts'
import type { Position } from '../../../core/history/position.ts'
import { tokenOf } from '../../../core/history/token.ts'
import { decodeJson } from '../../../core/json/json.ts'
import type { AskOptions } from './ask-queue.ts'
import type { QuerySupervisor } from './query-supervisor.ts'

export class ParkedWrites {
  /**
   * The writes of sessions that were reported. A session keeps its positions, and may serve many users, so each fails only
   * one call. It has at most one element for each entry that the version has parked.
   */
  readonly #reported = new WeakMap<QuerySupervisor, Set<string>>()

  /**
   * Call it after the version has answered. Throws QUERY_FAILED, which names only the position, because the caller may not
   * be allowed to read the event. Returns undefined if there is nothing to check.
   */
  check(version: QuerySupervisor, options: AskOptions): Promise<void> | undefined {
    const { failed, held } = version.reports.parked
    const isChecked = failed + held > 0 && options.partial !== true && version.isOpen()
    return isChecked ? this.#check(version, options) : undefined
  }

  async #check(version: QuerySupervisor, { written = [], timeoutMs, signal }: AskOptions): Promise<void> {
    const reported = this.#reported.getOrInsertComputed(version, () => new Set())
    const among = written.flatMap(({ types, positions, isToken }) => {
      const own = positions.map(([partition, index]): Position => ({ partition, index }))
      if (isToken === true) return own
      // The command line sends the heads of all partitions, without types. Those are not its own writes.
      return types === null ? [] : own.filter(position => !reported.has(tokenOf(position)))
    })
    if (among.length === 0) return
    const json = await version.ask(
      'parked writes',
      { among },
      { kind: 'parked-positions', timeoutMs, signal },
    )
    const found = decodeJson<readonly Position[]>(json).map(tokenOf)
    for (const position of found) reported.add(position)
    const [missing] = found
    if (missing === undefined) return
    const { name } = version
    const text = `query ${name} lacks the write at ${missing}, because that entry is parked, or held behind a parked one. See \`glyn-node queries parked ${name}\``
    throw new GlynError('QUERY_FAILED', text, { details: { missing, isParked: true } })
  }
}

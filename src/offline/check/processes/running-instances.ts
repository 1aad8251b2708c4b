// Collects what `check-instances.ts` compares: each running instance as it is stored and as both releases replay it, and
// samples of the inputs that it may still receive. The instances are kept on disk.
import type { EventEnvelope } from '../../../core/events/event.ts'
import type { StoredEvent } from '../../../core/events/record.ts'
import type { InstanceState, Reacted } from '../../../readers/process/process-aggregate.ts'
import { openScratchDatabase, pagesOf } from '../../history/scratch-database.ts'
import type { SentCommand } from '../command-refusal.ts'
import type { PastTimers } from './past-timers.ts'

export type Side = 'old' | 'next'

/** An instance after the replay of its events, in which no timer fires and no command is rejected. */
export interface Replayed {
  /** Null if the code threw. */
  readonly instance: InstanceState | null
  /** The kinds of its events, as `kindOf` names them. */
  readonly received: readonly string[]
}

export interface RunningInstance {
  readonly id: string
  readonly stored: InstanceState
  /** Undefined if none of the events in the history reaches the instance. */
  readonly old: Replayed | undefined
  readonly next: Replayed | undefined
  /** Set if the new code correlates one of its events to another instance. */
  readonly moved: Move | undefined
}

export interface Move {
  readonly event: string
  readonly from: string
  readonly to: string
}

export const kindOf = ({ aggregate, type }: Pick<EventEnvelope, 'aggregate' | 'type'>): string =>
  `${aggregate.type}/${type}`

/** The newest events of each type are kept, because they are most like the ones to come. */
const samplesPerKind = 3
/** The limit of each collection in memory. Types and timer names may be built from data. */
const collectedMax = 1000

export class RunningInstances {
  count = 0
  /** The names of the timers that each replay sets. */
  readonly timerNames: Readonly<Record<Side, Set<string>>> = { old: new Set(), next: new Set() }
  /** The kinds of events that some instance has received more than once. */
  readonly repeatedKinds = new Set<string>()
  /** One command of each type that the process has sent. */
  readonly commands = new Map<string, SentCommand>()
  readonly rejectionCodes = new Set<string>()
  /** The first event of an instance that is not running, which the new code correlates to another one. */
  pastMove: Move | null = null
  readonly pastTimers: PastTimers
  readonly #samples = new Map<string, StoredEvent[]>()
  readonly #db = openScratchDatabase()
  readonly #insert
  readonly #find
  readonly #update

  constructor(pastTimers: PastTimers) {
    this.pastTimers = pastTimers
    this.#db.exec(
      'pragma journal_mode = off; create table running (id primary key, stored, old, next, moved); begin',
    )
    this.#insert = this.#db.prepare('insert into running (id, stored) values (?, ?)')
    this.#find = this.#db.prepare('select 1 from running where id = ?')
    const update = (column: string) =>
      this.#db.prepare(`update running set ${column} = ? where id = ? and ${column} is null`)
    this.#update = { old: update('old'), next: update('next'), moved: update('moved') }
  }

  add(id: string, stored: InstanceState): void {
    this.count += this.#insert.run(id, JSON.stringify(stored)).changes
  }

  has(id: string): boolean {
    return this.count > 0 && this.#find.get(id) !== undefined
  }

  noteStoredStep(id: string, step: Reacted, instance: InstanceState): void {
    const { input, sends = [], timers = [] } = step
    // No replay has these inputs. A schedule's next occurrence is not set by the code.
    if (input.type === 'rejection' || input.type === 'timer') {
      const own = timers.filter(({ name }) => input.type !== 'timer' || name !== input.name)
      this.pastTimers.note({ input, timers: own }, { id, instance, received: null })
    }
    if (input.type === 'rejection') addBounded(this.rejectionCodes, input.code)
    for (const sent of [...sends, ...timers.flatMap(timer => timer.sends)])
      if (this.commands.size < collectedMax)
        this.commands.set(`${sent.aggregate.type}/${sent.command.type}`, sent)
  }

  noteReplayedStep(side: Side, { timers = [] }: Reacted): void {
    for (const { name } of timers) if (!name.startsWith('#')) addBounded(this.timerNames[side], name)
  }

  noteReplay(
    side: Side,
    id: string,
    instance: InstanceState | null,
    kinds: ReadonlyMap<string, number>,
  ): void {
    for (const [kind, count] of kinds) if (count > 1) addBounded(this.repeatedKinds, kind)
    if (this.has(id)) this.#update[side].run(JSON.stringify({ instance, received: [...kinds.keys()] }), id)
  }

  noteMove(move: Move): void {
    if (this.has(move.from)) this.#update.moved.run(JSON.stringify(move), move.from)
    else this.pastMove ??= move
  }

  /** Each replay contributes its own samples, because the releases may read different events. */
  noteInput(side: Side, row: StoredEvent): void {
    const key = `${side}/${row.aggregateType}/${row.type}`
    const rows = this.#samples.get(key)
    if (rows === undefined && this.#samples.size < collectedMax) this.#samples.set(key, [row])
    else if (rows !== undefined && rows.push(row) > samplesPerKind) rows.shift()
  }

  samples(): readonly StoredEvent[] {
    const all = [...this.#samples.values()].flat()
    return [...new Map(all.map(row => [`${row.partition}/${row.index}/${row.offset}`, row])).values()]
  }

  pages(): Iterable<readonly RunningInstance[]> {
    const parse = (text: string | null) => (text === null ? undefined : JSON.parse(text))
    return pagesOf(
      this.#db.prepare('select id, stored, old, next, moved from running order by rowid'),
      [],
      ([id, stored, old, next, moved]: readonly [
        string,
        string,
        string | null,
        string | null,
        string | null,
      ]) => ({
        id,
        stored: parse(stored),
        old: parse(old),
        next: parse(next),
        moved: parse(moved),
      }),
    )
  }

  close(): void {
    this.#db.close()
  }
}

function addBounded(set: Set<string>, value: string): void {
  if (set.size < collectedMax) set.add(value)
}

// Tells a renamed field of a state from a lost one. A value has moved if a new field has it, under the same ids and
// indexes. Values can be equal by chance, so each old field is paired with the new one that has its values most often.
import { isDeepStrictEqual as isEqual } from 'node:util'
import { finding, formatCount, type ReleaseFinding, risk, type Subject, Tally } from '../finding.ts'
import { renameRecipe } from '../recipes.ts'
import { type Comparing, isRecord, leavesOf, ownPart, type StatePart } from './state-difference.ts'

/** The names in a part's path, without the keys that are data. */
const fieldOf = ({ parent, key, isField }: StatePart): string =>
  parent === undefined ? '' : join(fieldOf(parent), isField ? String(key) : '')
const dataKeysOf = ({ parent, key, isField }: StatePart): string =>
  parent === undefined ? '' : dataKeysOf(parent) + (isField ? '' : JSON.stringify(String(key)))
const join = (...names: readonly string[]): string => names.filter(name => name !== '').join('.')
const isBlank = (value: unknown): boolean => !value || isEqual(value, []) || isEqual(value, {})
const advice = `If a field of an event was renamed, add an upcast step. See ${renameRecipe}.`

/** What became of an old field in one aggregate. `targets` are the new fields that had its value in every comparison. */
type Departure = Readonly<{ field: string; root: string; targets: readonly string[]; hasValue: boolean }>

/** `isFormerWord` is true for a word that only the old code contains. */
export function createFieldChanges(emptyStates: readonly unknown[], isFormerWord: (word: string) => boolean) {
  const current = new Map<string, Departure>()
  const departures = new Map<string, Departure & { readonly tally: Tally }>()
  const unfilled = new Map<string, { readonly beside: string; readonly tally: Tally }>()

  /** Notes one comparison of the current aggregate's states. */
  function observe(comparing: Comparing): void {
    if (comparing.gone.length === 0) return
    const added = comparing.added.flatMap(part => leavesOf(part, comparing))
    const byDataKeys = Map.groupBy(added, dataKeysOf)
    for (const part of comparing.gone)
      for (const leaf of leavesOf(part, comparing)) {
        const field = fieldOf(leaf)
        const known = current.get(field)
        const equal = (byDataKeys.get(dataKeysOf(leaf)) ?? []).filter(one => isEqual(one.value, leaf.value))
        const targets = equal.map(fieldOf).filter(target => known?.targets.includes(target) ?? true)
        const hasValue = known?.hasValue || !isBlank(leaf.value)
        current.set(field, { field, root: fieldOf(part), targets, hasValue })
      }
  }

  /** Ends the current aggregate. `states` are the last ones of the old and the new code. */
  function conclude(name: string, states: readonly unknown[]): void {
    findUnfilled(name, '', [...emptyStates, ...states])
    for (const departure of current.values()) count(departures, JSON.stringify(departure), departure, name)
    current.clear()
  }

  /** If `apply` spreads the data of an event that lacks its upcast step, the old field stays, and no value is gone. */
  function findUnfilled(name: string, path: string, values: readonly unknown[]): void {
    if (!values.every(isRecord)) return
    const [oldEmpty = {}, newEmpty = {}, before = {}, after = {}] = values
    const moved = [...current.values()].flatMap(({ root, targets }) => (targets.length > 0 ? root : []))
    const beside = Object.keys(before)
      .filter(key => !Object.hasOwn(newEmpty, key) && (Object.hasOwn(oldEmpty, key) || isFormerWord(key)))
      .find(key => !isEqual(before[key], ownPart(oldEmpty, key)) && !moved.includes(join(path, key)))
    for (const [key, empty] of Object.entries(newEmpty)) {
      const parts = values.map(one => ownPart(one, key))
      if (parts[2] !== undefined) findUnfilled(name, join(path, key), parts)
      else if (beside !== undefined && [empty, undefined, Number.NaN].some(one => isEqual(one, after[key])))
        count(unfilled, join(path, key), { beside: join(path, beside) }, name)
    }
  }

  function findings(subject: Subject, total: string): readonly ReleaseFinding[] {
    const found = new Map<string, ReleaseFinding>()
    const inStates = (groups: readonly { readonly tally: Tally }[]): string =>
      `in ${formatCount(sum(groups))} of ${total} states, for example ${groups[0]?.tally.example}`
    const taken = new Set<string>()
    for (const [field, groups] of Map.groupBy(departures.values(), one => one.field)) {
      const arrivedIn = (target = '') => groups.filter(({ targets }) => targets.includes(target))
      // An empty value equals that of any new field, so it counts only if there is no other.
      const telling = groups.some(one => one.hasValue) ? groups.filter(one => one.hasValue) : groups
      const [target] = telling
        .flatMap(({ targets }) => targets)
        .sort((a, b) => sum(arrivedIn(b)) - sum(arrivedIn(a)) || +taken.has(a) - +taken.has(b))
      if (target !== undefined) {
        taken.add(target)
        // If `items` became `lines`, one finding stands for all their inner fields.
        const end = field.slice(groups[0]?.root.length)
        const [from, to] = [field, target].map(one =>
          end && target.endsWith(end) ? one.slice(0, -end.length) : one,
        )
        const text = `the field ${from} is renamed to ${to} ${inStates(arrivedIn(target))}`
        found.set(`rename:${from}=${to}`, finding('failed', 'state', subject, text))
      }
      const lost = [...new Set([...telling, ...groups])].filter(one => !one.targets.includes(target ?? ''))
      const text = `the value of the field ${field} is lost ${inStates(lost)}`
      if (lost.length > 0) found.set(`loss:${field}`, finding('failed', 'state', subject, text, advice))
    }
    for (const [field, one] of unfilled) {
      const text = `the new field ${field} stays empty beside the former field ${one.beside} ${inStates([one])}`
      found.set(`empty:${field}`, risk('state', subject, text, advice))
    }
    return [...found].map(([detail, one]) => ({ ...one, accept: `${one.accept}:${detail}` }))
  }

  return { observe, conclude, findings }
}

function count<Group>(
  groups: Map<string, Group & { tally: Tally }>,
  key: string,
  group: Group,
  name: string,
) {
  if (!groups.has(key)) groups.set(key, { ...group, tally: new Tally() })
  groups.get(key)?.tally.add(() => name)
}

const sum = (groups: readonly { readonly tally: Tally }[]): number =>
  groups.reduce((total, { tally }) => total + tally.count, 0)

// Takes one measurement on a copy of a seeded shop, with this checkout and with that of `--against`.
import { execFileSync } from 'node:child_process'
import { chmodSync, cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { executable } from '../../test/support/executable.ts'
import { type Figure, formatCount, plain, type Row, row, type TableName } from '../report/figures.ts'
import { createScope } from '../run-part.ts'
import type { Cases, Shop } from './shop-node.ts'
import { perStep } from './workload.ts'

type Bounds = Readonly<Record<string, Pick<Figure, 'required' | 'goal'>>>

const fewerBytes: Bounds = { 'kB written per command': { required: { max: 0.6 }, goal: { max: 0.3 } } }

/** The bounds of the ratios to release 0.13.0, by the label of the measurement and the column. */
const boundsOfRatios: Readonly<Record<string, Bounds>> = {
  'cold commands, 210,000 events': {
    'per second': { required: { min: 1.35 }, goal: { min: 2 } },
    ...fewerBytes,
  },
  'a read per write, 210,000 events': {
    'per second': { required: { min: 1.15 }, goal: { min: 2 } },
    ...fewerBytes,
  },
  'idle backup, 210,000 events': { 'events per second': { required: { min: 1.25 }, goal: { min: 2 } } },
  'cold commands, 1,002,000 events': { 'per second': { goal: { min: 2 } } },
}

const divide = (ours: Row['figures'], theirs: Row['figures'], bounds: Bounds = {}): Row['figures'] =>
  Object.fromEntries(
    Object.entries(ours).flatMap(([column, { value }]) => {
      const ratio = value / (theirs[column]?.value ?? 0)
      return Number.isFinite(ratio) ? [[column, { ...plain(ratio), ...bounds[column] }]] : []
    }),
  )

/** Copies the shop into `folder`, and removes the copy and its nodes afterwards. */
export async function onCopy<Result>(
  seeded: Shop,
  folder: string,
  measure: (copy: Shop) => Promise<Result>,
): Promise<Result> {
  const scope = createScope(seeded.cleanUp)
  const copy = join(folder, 'copy')
  scope.cleanUp(() => rmSync(copy, { recursive: true }))
  cpSync(join(seeded.folder, 'data'), join(copy, 'data'), { recursive: true })
  chmodSync(join(copy, 'data'), 0o700)
  // Otherwise the first fsync of the node would write the whole copy.
  execFileSync('sync', ['-f', copy])
  return await measure({ ...seeded, folder: copy, cleanUp: scope.cleanUp }).finally(scope.end)
}

/** The copies are made in `folder`. `other` is the executable of the other checkout. */
export async function measureCase(
  {
    table,
    name,
    measure,
  }: { readonly table: TableName; readonly name: string; readonly measure: Cases[string] },
  seeded: Shop,
  { folder, other }: { readonly folder: string; readonly other: string | null },
): Promise<Row[]> {
  const label = `${name}, ${formatCount(seeded.steps * perStep.events)} events`
  process.stderr.write(`${label} …\n`)
  const ours = await onCopy({ ...seeded, executable }, folder, measure)
  if (other === null) return [row(table, label, ours)]
  const theirs = await onCopy({ ...seeded, executable: other }, folder, measure)
  return [
    row(table, label, ours),
    row(table, `${label}, other checkout`, theirs),
    row(table, `${label}, this ÷ other`, divide(ours, theirs, boundsOfRatios[label])),
  ]
}

// The frame of a part, which runs in its own OS process: settings in, one line of JSON out, and clean-up.
import { mkdtempSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Row } from './report/figures.ts'
import type { PartOutput } from './report/report.ts'
import type { BenchSettings, CleanUp } from './settings.ts'

const software = new Set<string>()

/** Adds the name and version of other software to the report. */
export function noteSoftware(nameAndVersion: string): void {
  software.add(nameAndVersion)
}

/** Gives the part a folder of its own, and prints its rows. It also cleans up after SIGTERM and SIGINT. */
export async function runPart(
  work: (settings: BenchSettings, cleanUp: CleanUp) => Promise<readonly Row[]>,
): Promise<void> {
  const settings = JSON.parse(process.argv[2] ?? 'null') as BenchSettings | null
  if (settings === null)
    throw new Error('a part needs its settings; run it with npm run bench -- --only <part>')
  const folder = mkdtempSync(join(settings.folder, 'part-'))
  const actions: Parameters<CleanUp>[0][] = [() => rmSync(folder, { recursive: true, force: true })]
  let cleaning: Promise<void> | undefined
  const runActions = async (): Promise<void> => {
    for (const action of actions.reverse()) await action()
  }
  const clean = (): Promise<void> => (cleaning ??= runActions())
  for (const signal of ['SIGTERM', 'SIGINT'] as const) {
    process.once(signal, () => void clean().finally(() => process.exit(1)))
  }
  try {
    const rows = await work({ ...settings, folder }, action => void actions.push(action))
    for (const { label, figures } of rows) {
      for (const [column, { value }] of Object.entries(figures))
        if (!Number.isFinite(value))
          throw new Error(`"${label}" has no valid figure for "${column}": ${value}`)
    }
    const output: PartOutput = { rows, software: [...software] }
    process.stdout.write(`${JSON.stringify(output)}\n`)
  } finally {
    await clean()
  }
}

/** Collects clean-up actions that can run before the end of the part, so that one measurement does not disturb the next. */
export function createScope(outer: CleanUp): { readonly cleanUp: CleanUp; end(): Promise<void> } {
  const actions: Parameters<CleanUp>[0][] = []
  const end = async (): Promise<void> => {
    for (const action of actions.splice(0).reverse()) await action()
  }
  outer(end)
  return { cleanUp: action => void actions.push(action), end }
}

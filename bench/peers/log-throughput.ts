// Compares one node whose log is in PostgreSQL with Emmett. Both have one read model, get
// their commands over HTTP, and use the same server. They take turns, so that a change in the machine's speed affects both.
// With `--against`, the log of the other checkout takes the place of Emmett.
import { join } from 'node:path'
import { executable } from '../../test/support/executable.ts'
import { type Bank, createDriver, warmUpTogether } from '../load/driver.ts'
import { startHttpCluster } from '../load/glyn-bank.ts'
import { createDatabase, startPostgres } from '../postgres.ts'
import { atLeast, inFlightColumn, plain, type Row, row } from '../report/figures.ts'
import { labels } from '../report/labels.ts'
import { runPart } from '../run-part.ts'
import { startEmmett } from './emmett-bank.ts'

const log = 'glyn-node, log in PostgreSQL'
const other = 'the log of the other checkout'

/** The least ratio of the log to each other system, by the number of commands in flight. */
const goals: Readonly<Record<string, Readonly<Record<number, number>>>> = {
  [labels.emmett]: { 32: 2, 256: 4 },
  [other]: { 1: 0.9, 32: 0.9, 256: 0.9 },
}

await runPart(async (settings, cleanUp) => {
  const server = await startPostgres(settings.folder, cleanUp)
  async function startGlyn(name: string, program = executable): Promise<Bank> {
    // Release 0.12.0, which `--against` may name, needs the mode.
    const flags = ['--store', `${await createDatabase(server, name)}?mode=log`]
    const options = { nodes: 1, queries: ['balance.ts'], flags, executable: program }
    return (await startHttpCluster(join(settings.folder, name), cleanUp, options)).bank
  }
  const banks = new Map([[log, await startGlyn('log')]])
  if (settings.otherPackage === null)
    banks.set(labels.emmett, await startEmmett(await createDatabase(server, 'emmett'), cleanUp))
  else banks.set(other, await startGlyn('other', join(settings.otherPackage, 'bin/glyn-node.js')))
  const drivers = new Map([...banks].map(([label, bank]) => [label, createDriver(bank, settings)]))
  await warmUpTogether([...drivers.values()], settings.compileMs)
  // Two versions differ by less than the noise of three turns.
  const turns = banks.has(other) ? 5 * settings.samples : settings.samples
  const turnMs = banks.has(other) ? settings.durationMs / 2 : settings.durationMs

  // The report takes the median of the rows that the turns repeat.
  const rows: Row[] = []
  for (let turn = 0; turn < turns; turn += 1) {
    // Emmett reads an account's whole history for each command, so each turn has new accounts.
    const accounts = new Map<string, readonly string[]>()
    for (const [label, driver] of drivers) accounts.set(label, await driver.openAccounts())
    for (const inFlight of settings.inFlight) {
      const column = inFlightColumn(inFlight)
      const rates = new Map<string, number>()
      for (const [label, driver] of turn % 2 === 0 ? drivers : [...drivers].reverse())
        rates.set(label, (await driver.sample(accounts.get(label) ?? [], inFlight, turnMs)).perSecond)
      for (const [label, perSecond] of rates) {
        rows.push(row('log', label, { [column]: plain(perSecond) }))
        const goal = goals[label]?.[inFlight]
        const ratio = plain((rates.get(log) ?? 0) / perSecond)
        if (goal !== undefined) rows.push(row('ratios', `${log} ÷ ${label}, ${column}`, { value: atLeast(goal, ratio) }))
      }
    }
  }
  for (const driver of drivers.values()) await driver.verify()
  return rows
})

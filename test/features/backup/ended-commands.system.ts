import { join } from 'node:path'
import t from 'tap'
import type { NodeApi } from '../../../src/api/node-api.ts'
import { examine } from '../../../src/offline/doctor/doctor.ts'
import { accountKeptFor, orderKeptFor } from '../../node/shop.ts'
import { directoryOf } from '../../support/directory-of.ts'
import { eventually } from '../../support/eventually.ts'
import { runCli } from '../../support/memory-io.ts'
import { serveNode } from './served-node.ts'

const shop = (keepFor: string) => ({
  aggregates: [orderKeptFor(keepFor), accountKeptFor(keepFor)],
  partitions: 1,
})
const run = (node: NodeApi, type: string, command: string) =>
  node.execute(type, 'x', { type: command, data: {} })
const contents = async (node: NodeApi): Promise<string> => {
  const all = await Promise.all(['order', 'account'].map(type => node.loadEvents(type, 'x')))
  return all.map(events => events.map(({ type }) => type).join(' ')).join(', ')
}
const left = 'glyn.Removed, glyn.Removed Carried Deposited'

t.jobs = 2

t.test('exports and backups from before, between and after make whole clusters', async t => {
  const folder = directoryOf(t)
  const cli = async (...words: readonly string[]): Promise<{ readonly token: string }> => {
    const { code, out, err } = await runCli(folder, [...words, '--json'])
    if (code !== 0) throw new Error(`${words.join(' ')}: ${err}`)
    return JSON.parse(out)
  }
  const old = await serveNode(t, join(folder, 'old'), shop('0s'))
  await run(old.node, 'order', 'Placed')
  await run(old.node, 'account', 'Deposit')
  const { token } = await cli('export', 'early.ndjson', '--data-dir', 'old')
  await run(old.node, 'order', 'Delivered')
  for (const command of ['Deposit', 'CloseYear', 'Deposit']) await run(old.node, 'account', command)
  await eventually(async () => (await contents(old.node)) === left, 'they are removed')
  await cli('export', 'rest.ndjson', '--from', token, '--data-dir', 'old')
  await cli('export', 'all.ndjson', '--data-dir', 'old')
  await cli('backup', 'all.backup', '--data-dir', 'old')
  await cli('restore', 'all.backup', '--data-dir', 'restored')

  for (const [name, files] of [
    ['restored', []],
    ['imported', ['all.ndjson', 'all.ndjson']],
    ['moved', ['early.ndjson', 'rest.ndjson']],
  ] as const) {
    const { node, dataDir, close } = await serveNode(t, join(folder, name), shop('90d'))
    for (const file of files) await cli('import', file, '--data-dir', name)
    t.equal(await contents(node), left, name)
    await t.rejects(run(node, 'order', 'Placed'), { code: 'AGGREGATE_ENDED' })
    await close()
    const again = await serveNode(t, dataDir, shop('90d'))
    t.match(await run(again.node, 'account', 'Deposit'), { sequence: 6 })
    t.match(await again.node.loadAggregate('account', 'x'), { state: { balance: 4 } })
    await again.close()
    const checks = await examine({ configDirectory: null, dataDirectory: dataDir, deep: true }, undefined)
    t.same(
      checks.filter(({ state }) => state === 'failed'),
      [],
      'doctor --deep finds nothing',
    )
  }
})

t.test('a backup knows the commands whose events are removed, and an export does not', async t => {
  const folder = directoryOf(t)
  const deposit = (node: NodeApi) =>
    node.execute('account', 'x', { type: 'Deposit', data: {} }, { commandId: 'early' })
  const cli = async (...words: readonly string[]) => t.match(await runCli(folder, words), { code: 0 })
  const { node } = await serveNode(t, join(folder, 'old'), shop('0s'))
  await deposit(node)
  await run(node, 'account', 'CloseYear')
  await eventually(async () => (await contents(node)) === ', glyn.Removed Carried', 'it is removed')
  await cli('export', 'all.ndjson', '--data-dir', 'old')
  await cli('backup', 'all.backup', '--data-dir', 'old')

  await cli('restore', 'all.backup', '--data-dir', 'restored')
  const restored = await serveNode(t, join(folder, 'restored'), shop('90d'))
  await t.rejects(deposit(restored.node), { code: 'OUTCOME_REMOVED' })

  const imported = await serveNode(t, join(folder, 'imported'), shop('90d'))
  await cli('import', 'all.ndjson', '--data-dir', 'imported')
  await deposit(imported.node)
  t.match(await imported.node.loadAggregate('account', 'x'), { state: { balance: 2 } }, 'as the manual says')
})

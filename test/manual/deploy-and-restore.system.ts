// Deploys a changed query and a broken one to a cluster of three nodes. Then the cluster is lost, and restored from its archive.
import t, { type Test } from 'tap'
import {
  type Cluster,
  checkHealthy,
  createMachines,
  distribute,
  formCluster,
  loseDisk,
  type Machine,
  restartEach,
  stopNode,
} from './support/cluster.ts'
import { damageIncrementWith } from './support/damage-archive.ts'
import { check, follow } from './support/follow.ts'
import { mentioned } from './support/mentioned.ts'
import {
  curl,
  deposit,
  openAccount,
  syncArchive,
  waitForProblem,
  waitForStatus,
  waitUntilHealthy,
} from './support/node-api.ts'
import { blockWith, stepsIn, stepsOf } from './support/page.ts'

t.setTimeout(900_000)

const unusualRestores = 'docs/runbooks/restore.md#unusual-restores'
const balance = curl('queries/balance/get?id=acc-1&after=now')

t.test('a cluster with an archive', async t => {
  const cluster = await createMachines(t)
  await cluster[0].succeed('mkdir /mnt/archive /mnt/keys')
  await formCluster(t, cluster, '--partitions 1 --archive file:///mnt/archive --keys-to file:///mnt/keys')
  await openAccount(cluster[0], 'acc-1')
  await deposit(cluster[0], 'acc-1', 100)
  await t.test('docs/operate/deploying.md', t => followDeploying(t, cluster))
  await t.test('docs/runbooks/restore.md', t => followRestore(t, cluster))
})

async function followDeploying(t: Test, cluster: Cluster): Promise<void> {
  const page = t.name
  const [first, second, third] = cluster
  const query = 'config/queries/balance.ts'
  await first.succeed('mkdir old new && cp -r config old && cp -r config new')
  const changed = first.read(query).replace('limit ?? 10', 'limit ?? 20')
  first.save(`new/${query}`, changed)
  distribute(cluster, 'new')

  await check(
    t,
    first,
    'npx glyn-node check --config new/config --against old/config --url http://127.0.0.1:8080 --accept query:last-seen',
    {
      output: /^! query balance: will be rebuilt/m,
    },
  )

  await t.test('Restart one node at a time', async t => {
    const deploy = (machines: readonly Machine[]): Promise<void> =>
      restartEach(t, machines, async machine => {
        await machine.succeed('cp -r new/config .')
        await deposit(machine === first ? second : first, 'acc-1', 1)
      })
    await checkHealthy(t, first)
    await deploy([first])
    await waitForStatus(first, ({ notes }) => notes.some(note => note.includes('different code')))
    const output = `…${blockWith(page, 'different code').text}…`
    await check(t, first, 'npx glyn-node status', { output, masks: [/\b[\da-f]{8}\b/g] })
    await deploy([second, third])
    await checkHealthy(t, first)
    await check(t, third, balance, { output: /"amount":103,/, poll: true })
  })

  await t.test('Roll back', async t => {
    await stopNode(t, first)
    first.save(query, changed.replace('amount + ? where id = ?', 'amount + ? where id = ? and currency = 1'))
    await first.start(first.command)
    await waitForProblem(second, /no such column/)
    const output = `…${blockWith(`${page}#roll-back`, 'no such column').text}…`
    await check(t, second, 'npx glyn-node status', { output, masks: [/(?<=column: currency).*/g] })
    const readiness = `curl --silent --write-out ' %{http_code}' http://127.0.0.1:8080/readyz`
    await check(t, first, readiness, { output: /queries.* 503$/, poll: true })
    await check(t, first, balance, { output: /"amount":103,/, poll: true })

    await restartEach(t, [first], machine => machine.succeed('cp -r new/config .'))
    await checkHealthy(t, first)
  })
}

async function followRestore(t: Test, cluster: Cluster): Promise<void> {
  const page = t.name
  const [first, ...others] = cluster
  // The number of log entries depends on the elections.
  first.masks.push(/[\d,]+ (entries|bytes)/g, /indexes \d+ to \d+/g, /\d[\w. ]* ago/g)

  for (const id of ['acc-2', 'acc-3']) await openAccount(first, id)
  await syncArchive(first)
  const lostDeposit = await deposit(first, 'acc-1', 7)
  first.replace('2026-12-26T21:33:04.900Z', await syncArchive(first))
  await deposit(first, 'acc-1', 10)
  await first.succeed('npx glyn-node delete bank_account acc-3 --yes')
  await syncArchive(first)
  await Promise.all(cluster.map(loseDisk))
  await first.succeed('cp -r /mnt/archive /mnt/after-the-loss')

  await t.test('Undo a deletion', async t => {
    const restore = 'npx glyn-node restore file:///mnt/archive --data-dir restored'
    await check(t, first, `${restore} --at 2026-12-26T21:33:04.900Z`, {
      output: /^Not brought back: 1 .*\n +bank_account\/acc-3$/m,
    })
    await follow(t, first, stepsOf(page, t.name))
    await first.succeed('rm -r restored again')
  })

  await t.test('Steps', async t => {
    await follow(t, first, stepsIn([blockWith(page, 'is restored:'), blockWith(page, '--name node-1')]))
    const join = blockWith(page, '--name node-2').text.trim()
    for (const machine of others) await machine.start(join.replace('node-2', machine.name))
    await first.succeed('npx glyn-node token create billing --may status --data-dir restored')
    await follow(t, first, stepsIn([blockWith(page, 'resume --data-dir restored')]))
    await waitUntilHealthy(first, 'restored')
    await waitForStatus(first, ({ archive }) => archive?.completeUntil != null, 'restored')
    await follow(t, first, stepsIn([blockWith(page, 'status --data-dir restored')]))
    await check(t, cluster[2], balance, { output: /"amount":120,/, poll: true })
  })

  await t.test('Choose among several clusters', async t => {
    await Promise.all([first.node('restored').stop('SIGKILL'), ...others.map(loseDisk)])
    await first.succeed('rm -r restored')
    await follow(t, first, stepsOf(unusualRestores, t.name), { restore: { exitCode: 2 } })
  })

  await t.test('Restore from a damaged archive', async t => {
    await first.succeed('rm -r /mnt/archive && mv /mnt/after-the-loss /mnt/archive')
    await damageIncrementWith(first.adapt('/mnt/archive'), lostDeposit)
    let start = ''
    await follow(t, first, stepsOf(unusualRestores, t.name), {
      '--skip-damaged': { after: output => (start = /^start it with: (.*)/m.exec(output)?.[1] ?? '') },
      'lost-events --data-dir': { before: () => first.start(start), poll: true },
    })
    await check(t, first, mentioned(unusualRestores, 'lost-events --data-dir'), {
      output: /^Aggregates .*: 0\n$/,
      poll: true,
    })
  })
}

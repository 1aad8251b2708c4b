// The shipped sample, with one ConfigMap for each folder, through updates and restarts.
import { join } from 'node:path'
import t from 'tap'
import { askInWords, createWorkplace, eventually, repository } from '../e2e/real-node.ts'
import { filesIn, writeVolume } from '../support/config-map.ts'

t.setTimeout(300_000)

const workplace = createWorkplace()
t.teardown(() => workplace.close())
const config = join(workplace.folder, 'config')
const sample = (name: string) => filesIn(join(repository, 'config', name))
const mount = (name: string, changes = {}) => writeVolume(join(config, name), { ...sample(name), ...changes })
const release = (number: number, firstStep = '') => ({
  '_release.ts': `export default ${number}`,
  'balance.ts': `import release from './_release.ts'\n${sample('queries')['balance.ts']}`
    .replace('answer: {', '$& release: () => release,')
    .replace('{ db }) {', `$& ${firstStep}`),
})

mount('aggregates')
mount('queries')
const node = await workplace.start('pod', ['--config', config, '--partitions', '1'])
const cli = (line: string) => askInWords([...line.split(' '), '--data-dir', node.dataDir])
const ask = async (question: string) => JSON.parse(await cli(`query balance ${question}`))
const hasAccount = () => eventually(async () => (await ask('total')).accounts === 1, 'the account counts')

t.test('a query imports its aggregate from another ConfigMap', async t => {
  t.same(await ask('total'), { accounts: 0, amount: 0 })
  await cli('send-command bank_account acc-1 OpenAccount')
  await hasAccount()
})

t.test('updates reload a query and its helper, and equal aggregates need no restart', async t => {
  mount('aggregates')
  for (const number of [1, 2]) {
    mount('queries', release(number))
    await eventually(async () => (await ask('release')) === number, `release ${number} answers`)
  }
  t.match(await ask('total'), { accounts: 1 })
  t.notMatch(node.log(), /restart/i)
})

t.test('a new pod with the same files rebuilds nothing', async t => {
  await node.kill('SIGTERM')
  const logged = node.log().length
  mount('aggregates')
  mount('queries', release(2))
  await node.restart()
  await hasAccount()
  await node.kill('SIGTERM')
  t.notMatch(node.log().slice(logged), /buil[dt]|changed|new version/)
})

t.test('in a new pod with a broken query, the stored code answers', async t => {
  mount('queries', release(3, `throw new Error('broken')`))
  await node.restart()
  t.equal(await ask('release'), 2)
})

t.test('the update of an aggregate asks for a restart', async t => {
  mount('aggregates', {
    'bank-account.ts': `${sample('aggregates')['bank-account.ts']}\nexport const added = 1`,
  })
  await t.resolves(
    eventually(async () => /bank-account.ts has changed.*restart/i.test(node.log()), 'the log says so'),
  )
})

// `check` names the aggregate for which a node with an archive and no key copy would refuse to start.
import t from 'tap'
import { loadApplication } from '../../../src/testing/cluster/load-application.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { createConfigs, edited, openOrders, type Report, shop, textsOf } from './shop.ts'

const personal = edited(shop, [
  'aggregates',
  'events:',
  "subject: (_, id) => id, personal: { Opened: { cents: 'keep', email: () => '' } }, events:",
])
const refusal =
  'aggregate order: has a subject, and the cluster has an archive without a key copy, so a node would not start'

for (const [what, locations, files, expected] of [
  ['a subject fails with an archive alone', { archive: 's3://archive' }, personal, [refusal]],
  ['a subject passes with a key copy', { archive: 's3://archive', keysTo: 's3://keys' }, personal, []],
  ['a subject passes without an archive', {}, personal, []],
  ['an archive alone passes without a subject', { archive: 's3://archive' }, shop, []],
] as const)
  t.test(what, async t => {
    const world = await createServedWorld(t)
    const write = createConfigs(world.cwd)
    const running = write(shop)
    const { aggregates } = await loadApplication({ configDirectory: running })
    await openOrders(await world.start('data', { aggregates, partitions: 1, ...locations }), 1)
    const { out } = await world.cli(`check --config ${write(files)} --against ${running} --json`)
    t.same(textsOf(JSON.parse(out) as Report, 'failed'), expected)
  })

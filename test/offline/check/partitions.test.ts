// `check` names a number of partitions in glyn.yaml that the cluster does not have.
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { loadApplication } from '../../../src/testing/cluster/load-application.ts'
import { createServedWorld } from '../../support/served-world.ts'
import { createConfigs, openOrders, type Report, shop } from './shop.ts'

t.test('a changed number fails, and one that was already wrong is a warning', async t => {
  const world = await createServedWorld(t)
  const write = createConfigs(world.cwd)
  const [old, next] = [write(shop), write(shop)]
  const { aggregates } = await loadApplication({ configDirectory: old })
  await openOrders(await world.start('data', { aggregates, partitions: 2 }), 1)
  await world.cli('backup shop.backup')

  async function check(before: number, after: number, flags = '--json') {
    writeFileSync(join(old, 'glyn.yaml'), `partitions: ${before}`)
    writeFileSync(join(next, 'glyn.yaml'), `partitions: ${after}`)
    const { code, out } = await world.cli(`check --config ${next} --against ${old} ${flags}`)
    return { code, found: (JSON.parse(out) as Report).findings.filter(one => one.check === 'partitions') }
  }
  const named = {
    text: /^partitions is 1, .* keeps its 2$/,
    remedy: /^Write `partitions: 2`, or .*--partitions 1/,
  }
  t.match(await check(2, 1), { code: 1, found: [{ ...named, state: 'failed' }] })
  t.match(await check(2, 1, '--json --backup shop.backup'), { code: 1, found: [named] })
  t.match(await check(2, 1, '--json --accept partitions'), { code: 0, found: [{ state: 'accepted' }] })
  t.match(await check(1, 1), { code: 0, found: [{ ...named, state: 'warning' }] })
  t.match(await check(1, 2), { code: 0, found: [] })
})

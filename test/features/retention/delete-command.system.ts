// `glyn-node delete` against a running node.
import t from 'tap'
import { defineHandler } from '../../../src/readers/handler/define-handler.ts'
import { tryToDelete } from '../../node/shop.ts'
import { startQueryNode } from '../../support/query-node.ts'

t.test('delete needs a confirmation, names its blockers, and succeeds once they are done', async t => {
  const free = Promise.withResolvers<void>()
  const mail = defineHandler({ name: 'mail', startFrom: 'beginning', handle: () => free.promise })
  const { node, cli } = await startQueryNode(t, {}, { handlers: [mail], partitions: 1 })
  await node.execute('till', 'a', { type: 'Pay', data: {} })
  t.match(await tryToDelete(node, 'till', 'a'), { isDeleted: false })
  t.match(await cli(['delete', 'till', 'a', '--yes', '--timeout', '2s']), {
    code: 4,
    out: /till\/a is not deleted yet.*handler mail.*\nWarning: .*\n- handler mail receives glyn\.Removed/s,
  })
  t.match(await cli(['delete', 'till', 'a']), { code: 2, err: /cannot be undone.*--yes/s })
  t.match(await node.loadEvents('till', 'a'), [{ type: 'Paid' }])

  free.resolve()
  const { out } = await cli(['delete', 'till', 'a', '--yes', '--json'])
  t.match(JSON.parse(out), { isDeleted: true, waitsFor: [], notReached: Array })
})

// A live query of `glyn-node/client` leaves a node that cannot serve it.
import t from 'tap'
import { createOwnWrites } from '../../src/api/commands/own-writes.ts'
import { createFetchWatch } from '../../src/client/fetch/fetch-watch.ts'
import { GlynError } from '../../src/core/errors.ts'

for (const code of ['QUERY_LAGGING', 'OVERLOADED'] as const)
  t.test(`a watch moves to the next node after ${code}`, async t => {
    let [node, attempts] = ['first', 0]
    const nodes = {
      count: 2,
      failOver() {
        node = 'second'
      },
    }
    async function* connect({ signal }) {
      attempts += 1
      if (attempts === 1) throw new GlynError(code, 'this node cannot serve the watch')
      const ended = new Promise(resolve => signal.addEventListener('abort', resolve))
      yield { token: '1:1', json: JSON.stringify(node) }
      await ended
    }
    for await (const { answer } of createFetchWatch(nodes, 1000, createOwnWrites())(connect, {})) {
      t.equal(answer, 'second')
      break
    }
  })

// The advice after a failed dial fits its cause.
import t from 'tap'
import { explainDialFailure } from '../../src/mesh/libp2p/dial-failure.ts'

t.test('a link-local address is not blamed on the cluster secret', async t => {
  const explain = (address: string) =>
    explainDialFailure(address, new Error('stream closed'), { isLate: false, isAnswered: true })
  for (const address of ['/ip6zone/eth0/ip6/fe80::1/tcp/1', '/ip6/FE80::1/tcp/1', '/ip6/fe80::1/tcp/1/ws'])
    t.match(explain(address), /^stream closed\. Link-local IPv6 addresses are not supported/)
  t.match(explain('/ip6/fd00::fe80:1/tcp/1'), /same cluster secret$/)
})

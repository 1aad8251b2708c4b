// Which addresses count as one client.
import t from 'tap'
import { addressGroupOf } from '../../../src/core/access/address-group.ts'

t.test('an IPv4 address is a group of its own, and IPv6 is grouped by /64', async t => {
  for (const [address, group] of Object.entries({
    '192.0.2.1': '192.0.2.1',
    '::ffff:192.0.2.1': '192.0.2.1',
    '2001:db8:1:2:3:4:5:6': '2001:db8:1:2::/64',
    '2001:0DB8:1:2::9': '2001:db8:1:2::/64',
    '2001:db8::2:3:4:5:6': '2001:db8:0:2::/64',
    '2001:db8::2:3:4:192.0.2.1': '2001:db8:0:2::/64',
    '2001:db8::': '2001:db8:0:0::/64',
    'fe80::1%eth0': 'fe80:0:0:0::/64',
    '::1': '0:0:0:0::/64',
  }))
    t.equal(addressGroupOf(address), group, address)
})

// The port rules report each kind of violation, and nothing within their limits.
import t from 'tap'
import { GlynError } from '../../src/core/errors.ts'
import { createVirtualTime } from '../../src/testing/simulator/world/virtual-time.ts'
import { repeat } from '../../src/time/waiting.ts'
import { createRules } from './port-rules.ts'

const port = {
  read() {},
  write: () => Promise.reject(new Error('down')),
  send: () => false,
  refuse: () => Promise.reject(new GlynError('SHUTTING_DOWN', 'it is closed')),
}

for (const [what, act, expected] of [
  ['a short pause', ({ clock }) => clock.after(2900, () => {}), /^$/],
  ['a cancelled timer', ({ clock }) => clock.after(9000, () => {})(), /^$/],
  [
    'a long timer',
    ({ clock }) => clock.after(9000, () => {}),
    /^has stopped, but still has a timer of 9000 ms/,
  ],
  [
    'a poll that never ends',
    ({ clock }) => repeat(clock, 50, () => {}),
    /timer of 50 ms \(src\/time\/waiting/,
  ],
  ['a late read', ({ clock, watch }) => clock.after(2001, watch('store', port).read), /but calls store.read/],
  ['a late write', ({ clock, watch }) => clock.after(2001, watch('keys', port).write), /does not refuse/],
  ['a late call that is refused', ({ clock, watch }) => clock.after(2001, watch('keys', port).refuse), /^$/],
  [
    'a late call of a port that is not closed',
    ({ clock, watch }) => clock.after(2001, watch('bucket', port).refuse),
    /but calls bucket.refuse/,
  ],
  ['paced retries', (rules, every) => every(20, rules.watch('store', port).write), /^$/],
  ['many successful calls', (rules, every) => every(2, rules.watch('store', port).read), /^$/],
  [
    'rapid retries',
    (rules, every) => every(2, rules.watch('store', port).write),
    /100 failing calls of store.write/,
  ],
  ['rapid sends', (rules, every) => every(2, () => rules.watch('mesh', port).send('b')), /mesh.send to b/],
])
  t.test(`${what}, on a node that stops after two seconds`, async t => {
    const time = createVirtualTime()
    const violations: string[] = []
    const rules = createRules(time, time, text => violations.push(text))
    act(rules, (ms, call) =>
      time.after(
        1900,
        repeat(time, ms, () => void call()),
      ),
    )
    time.after(2000, rules.stopped)
    await time.run(() => time.now() > 5000)
    t.match(violations.join(), expected)
  })

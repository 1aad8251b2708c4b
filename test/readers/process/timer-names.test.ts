// Which waiting timer a firing refers to.
import t from 'tap'
import { currentName } from '../../../src/readers/process/timer-names.ts'

t.test(
  'a firing finds a timer only from a step that set it, and under the name that it had then',
  async t => {
    const timers = { remind: { firstSetBy: 2, setBy: 4, formerNames: [{ name: 'nag', until: 3 }] } }
    const steps = name => [1, 2, 3, 4, 5].filter(setBy => currentName(timers, { name, setBy }) === 'remind')
    t.same(steps('nag'), [2])
    t.same(steps('remind'), [3, 4])
    t.same(steps('constructor'), [])
  },
)

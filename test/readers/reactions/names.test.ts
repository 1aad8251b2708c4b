// How stored names are matched with the handlers and process managers of today.
import t from 'tap'
import { standInsOf } from '../../../src/readers/reactions/checkpoint/checkpoint-keys.ts'
import { firstNameOf, ownersOf, withLeftBehind } from '../../../src/readers/reactions/names.ts'

const positions = {
  'handler/old': 1,
  'handler/mail@2': 1,
  'process/pay/in': 1,
  'process/pay/out': 1,
  'instead/handler/mail#handler/old': 1,
  'formerly/handler/post/mail': 1,
}

t.test('each reaction is an owner once, unless another has taken over', async t => {
  t.same(ownersOf(positions), ['handler mail', 'process pay'])
})

t.test('a process manager shares neither the rename nor the stand-in of a handler with its name', async t => {
  t.equal(firstNameOf(positions, { kind: 'handler', stored: 'post' }), 'mail')
  t.equal(firstNameOf(positions, { kind: 'process', stored: 'post' }), undefined)
  t.same(standInsOf(positions, 'process/mail/in'), [])
})

t.test('only a new reaction is offered the orphaned names, and only those of its kind', async t => {
  const [mail, sms] = ['mail', 'sms'].map(name => ({ kind: 'handler', name }))
  const bill = { kind: 'process', name: 'bill' }
  const found = withLeftBehind([mail, sms, bill], isWanted =>
    ['handler mail', 'handler fax'].filter(isWanted),
  )
  t.strictSame(found, [mail, { ...sms, leftBehind: ['fax'] }, bill])
})

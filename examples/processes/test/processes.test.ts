// Shows what the three process managers send, and when. The clock starts at 2026-01-01T00:00:00Z.
import test from 'node:test'
import { send } from 'glyn-node'
import { givenProcess } from 'glyn-node/testing'
import cleaning from '../cleaning.ts'
import paymentReminder from '../payment-reminder.ts'
import reminder from '../reminder.ts'

const event = (aggregateType: string, type: string, data: object = {}) => ({
  aggregate: { type: aggregateType, id: '1' },
  type,
  data,
})

test('a room is cleaned again if it is added after its removal', () => {
  const clean = send('room', '1', { type: 'Clean' })
  givenProcess(cleaning)
    .when([event('room', 'RoomAdded')])
    .then(clean)
    .when([event('room', 'RoomRemoved')])
    .thenEnded('1')
    .when([event('room', 'RoomAdded')])
    .then(clean)
})

test('only an unpaid order gets a reminder after three days', () => {
  const placed = givenProcess(paymentReminder, [event('order', 'Placed')])
  placed
    .after('2d')
    .then([])
    .after('1d')
    .then(send('order', '1', { type: 'Remind' }))
  placed
    .when([event('order', 'Paid')])
    .after('3d')
    .then([])
})

test('a visit gets a reminder a day before, unless it was booked at short notice', () => {
  const bookedFor = (at: string) => givenProcess(reminder, [event('visit', 'Booked', { at })])
  const confirm = send('visit', '1', { type: 'Confirm' })
  bookedFor('2026-01-03T00:00:00Z')
    .after('3h')
    .then(confirm)
    .after('21h')
    .then(send('visit', '1', { type: 'Remind' }))
  bookedFor('2026-01-01T12:00:00Z').after('2d').then(confirm)
})

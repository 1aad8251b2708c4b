// Given events, a handler has its effects once, also when they are redelivered.
import assert from 'node:assert'
import test from 'node:test'
import { defineHandler } from 'glyn-node'
import { eventsOf, givenHandler } from 'glyn-node/testing'
import bankAccount from '../../config/aggregates/bank-account.ts'

const mails = new Map<string, string>()
const welcomeMail = defineHandler({
  name: 'welcome-mail',
  filter: { aggregates: [bankAccount], eventTypes: ['AccountOpened'] },
  handle: (event, { idempotencyUuid }) => void mails.set(idempotencyUuid, `to ${event.aggregate.id}`),
})

test('a customer gets one mail', async () => {
  const given = givenHandler(welcomeMail)
  await given.when(eventsOf(bankAccount, 'ann', [{ type: 'AccountOpened', data: {} }]))
  given.thenHandled(['AccountOpened'])
  await given.whenRedelivered()
  assert.deepEqual([...mails.values()], ['to ann'])
})

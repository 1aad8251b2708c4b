// The hooks of `glyn-node/react` take their types from definitions. `types.system.ts` compiles this file and the example's page.
import { aggregateNamed, createClient, type GlynError, queryNamed } from 'glyn-node/client'
import { useAnswer, useCommand } from 'glyn-node/react'
import type subscriptionAggregate from '../../../examples/subscriptions/config/aggregates/subscription.ts'
import type invoicesQuery from '../../../examples/subscriptions/config/queries/invoices.ts'
import type { Invoice } from '../../../examples/subscriptions/config/queries/invoices.ts'
import { same } from '../same.ts'

const subscription = aggregateNamed<typeof subscriptionAggregate>('subscription')
const invoices = queryNamed<typeof invoicesQuery>('invoices')
const glyn = createClient({
  url: 'http://localhost:8080',
  jwt: async ({ renew }) => (renew ? 'a.b.c' : null),
})

export function useAnswers(): void {
  const { answer, error } = useAnswer(glyn, invoices, 'list', { customer: 'acme' })
  same<typeof answer, Invoice[] | undefined>()
  same<typeof error, GlynError | undefined>()
  useAnswer(glyn, invoices, 'list', null)
  // @ts-expect-error: there is no such question
  useAnswer(glyn, invoices, 'nothing', {})
  // @ts-expect-error: the customer is missing
  useAnswer(glyn, invoices, 'list', {})
  const byName = useAnswer(glyn, 'invoices', 'list', {})
  same<typeof byName.answer, unknown>()
  glyn.watch(invoices, 'list', { customer: 'acme' }, { onStale: isStale => same<typeof isStale, boolean>() })
}

export async function useCommands(): Promise<void> {
  const { send, rejection } = useCommand(glyn, subscription, 'acme')
  const outcome = await send({ type: 'ChangePlan', data: { plan: 'pro' } }, { expectedSequence: 1 })
  if (outcome?.type === 'accepted') same<typeof outcome.token, string>()
  await send({ type: 'Cancel', data: {} })
  // @ts-expect-error: there is no such plan
  await send({ type: 'ChangePlan', data: { plan: 'gold' } })
  // @ts-expect-error: there is no such command
  await send({ type: 'Refund', data: {} })
  if (rejection?.code === 'not_subscribed') return
  // @ts-expect-error: the aggregate has no such rejection
  if (rejection?.code === 'not_paid') return
  await useCommand(glyn, 'subscription', 'acme').send({ type: 'Anything', data: {} })
}

// The hooks of `glyn-node/react` take their types from definitions. `types.system.ts` compiles this file and the example's page.

import type { CommandOf, OutcomeOf } from 'glyn-node'
import { aggregateNamed, createClient, type GlynError, queryNamed } from 'glyn-node/client'
import { type AnswerState, type CommandSender, useAnswer, useCommand } from 'glyn-node/react'
import type subscriptionAggregate from '../../../examples/subscriptions/config/aggregates/subscription.ts'
import type ticket from '../../../examples/subscriptions/config/aggregates/ticket.ts'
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
  useAnswer(glyn, invoices, 'list', { customer: 'acme' }, { keepPrevious: true })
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
  await send({ type: 'Cancel' })
  // @ts-expect-error: this command needs data
  await send({ type: 'ChangePlan' })
  // @ts-expect-error: there is no such plan
  await send({ type: 'ChangePlan', data: { plan: 'gold' } })
  // @ts-expect-error: there is no such command
  await send({ type: 'Refund', data: {} })
  if (rejection?.code === 'not_subscribed') return
  // @ts-expect-error: the aggregate has no such rejection
  if (rejection?.code === 'not_paid') return
  await useCommand(glyn, 'subscription', 'acme').send({ type: 'Anything', data: {} })
  await useCommand(glyn, 'subscription', 'acme').send({ type: 'Anything' })
  const retried = await useCommand(glyn, subscription, { idPrefix: '' }).retry()
  same<typeof retried, typeof outcome>()
}

export function useEither(definition: typeof ticket, type: 'Close' | 'Resolve'): void {
  const { send } = useCommand(glyn, definition, 'acme/1')
  void send({ type })
  void send({ type, data: {} })
}

// A page may name the types of 0.6.0, and construct their values in its tests.
export const useSender = (): CommandSender<CommandOf<typeof subscription>, OutcomeOf<typeof subscription>> =>
  useCommand(glyn, subscription, 'acme')
export const useSenderByName = (): CommandSender => useCommand(glyn, 'subscription', 'acme')
export const shown: AnswerState<number> = { answer: 1, error: undefined, isStale: false }
export const sender: CommandSender = {
  isPending: false,
  rejection: undefined,
  error: undefined,
  send: async () => undefined,
}

export const clientFor = (session?: { token: string }) =>
  createClient({ url: '/glyn', jwt: () => session?.token })

// The shop of the world `workflows`. One workflow fulfils each order, and another runs on a schedule.
import { defineAggregate, defineWorkflow, FlowError, type StepContext } from '../../../src/index.ts'
import type { Layout } from '../regrouping/cluster.ts'

/** Every personal value begins with this text, so that a search finds it in stored bytes. */
export const secretPrefix = 'top-secret-'
export const nameOf = (customer: string): string => `${secretPrefix}${customer}.`
export const reportEveryMs = 5000
const keepFor = '10s'

export interface Release {
  readonly version: number
  /** It adds a step before all others, and does not raise the version. */
  readonly isMisfit?: boolean
}

/** One attempt at a step, with what the function knows at that point. */
export interface Call {
  readonly run: string
  readonly step: 'screen' | 'audit' | 'quote' | 'reserve' | 'label' | 'pay' | 'refund' | 'report'
  readonly name?: string
  /** The receipt that the step `quote` has returned. */
  readonly quote?: string
}

/** Resolves with a receipt that differs for each attempt. */
export type Provider = (call: Call, context: StepContext) => Promise<string>

/** A wait as the function has seen it. It got the id of a command, `cancel` or `timeout`. */
export interface Wait {
  readonly deadlineMs: number
  readonly got: string
}

export function applicationWith({ grouped, partitions }: Layout, provider: Provider, release: Release) {
  const recording = { emptyState: {}, handle: (_, { type, data }) => ({ type, data }), apply: state => state }
  const order = defineAggregate({
    ...recording,
    type: 'order',
    grouped,
    subject: ({ type }, id) => (type === 'Placed' ? id : undefined),
    personal: { Placed: { waitMs: 'keep', name: () => 'Former customer' } },
  })
  const ledger = defineAggregate({ ...recording, type: 'ledger' })

  async function fulfil({ data: { name, waitMs } }, flow) {
    const step = (step: Call['step'], quote?: string) =>
      flow.step(
        step,
        async context => ({ name, receipt: await provider({ run: flow.id, step, name, quote }, context) }),
        { timeoutMs: 3000, ...(step === 'pay' && { limit: 'bank' }) },
      )
    if (flow.version >= 2) await step('audit')
    const { receipt: quote } = await step('quote')
    await step('reserve', quote)
    await flow.send(ledger, flow.id, { type: 'Opened', data: { quote } })
    const waits: Wait[] = []
    try {
      while (waits.length < 2) {
        const wait = { deadlineMs: Date.now() + waitMs, got: 'cancel' }
        waits.push(wait)
        wait.got = (await flow.waitFor('Approved', { timeout: `${waitMs}ms` }))?.data.id ?? 'timeout'
      }
      await Promise.all([step('label', quote), step('pay', quote)])
    } catch (error) {
      if (!(error instanceof FlowError)) throw error
      if (error.code !== 'cancelled') await step('refund', quote)
    }
    await flow.send(ledger, flow.id, { type: 'Closed', data: { quote, waits } })
    return name
  }

  async function screenAndFulfil(event, flow) {
    await flow.step('screen', context => provider({ run: flow.id, step: 'screen' }, context))
    return await fulfil(event, flow)
  }

  const processes = [
    defineWorkflow({
      name: 'fulfil',
      version: release.version,
      filter: { aggregates: [order] },
      startOn: 'Placed',
      cancelOn: ['Cancelled'],
      limits: { bank: { concurrency: 3 } },
      keepFor,
      run: release.isMisfit ? screenAndFulfil : fulfil,
    }),
    defineWorkflow({
      name: 'report',
      schedule: { every: `${reportEveryMs}ms`, catchUp: true },
      keepFor,
      async run({ scheduledFor }, flow) {
        await flow.step('report', context => provider({ run: flow.id, step: 'report' }, context))
        await flow.send(ledger, 'reports', { type: 'Reported', data: { scheduledFor } })
      },
    }),
  ]
  return { partitions, aggregates: [order, ledger], processes }
}

// A claim needs the approval of two different people. Its text, its summary and the bank account are personal data.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const name = z.string().min(1).max(100)
const text = z.string().min(1).max(10_000)
const nothing = z.strictObject({})
const reason = z.strictObject({ reason: text })
const approver = z.strictObject({ by: name })
const payment = z.strictObject({ payment: name })
const submission = z.strictObject({ person: name, policy: name, cents: z.int().positive(), text, iban: name })

/** The status of a claim after the events that change it. */
export const statusAfter: Readonly<Record<string, string>> = {
  Submitted: 'submitted',
  Assessed: 'in review',
  Granted: 'granted',
  Paid: 'paid',
  Declined: 'declined',
  Withdrawn: 'withdrawn',
}

/** The statuses in which each command is allowed. */
const allowedIn = {
  Submit: ['none'],
  Assess: ['submitted'],
  Approve: ['in review'],
  Escalate: ['in review', 'granted'],
  Withdraw: ['submitted', 'in review'],
  CorrectAccount: ['granted'],
  Settle: ['granted'],
  // Once the claim is granted, money may be on its way, so only the workflow knows whether it can still be closed.
  Decline: ['in review'],
  Close: ['submitted', 'in review', 'granted'],
}

export default defineAggregate({
  type: 'claim',
  emptyState: { status: 'none', person: '', approvers: [] as string[] },
  commands: {
    Submit: submission,
    Assess: z.strictObject({ summary: text }),
    Approve: approver,
    Decline: reason,
    Escalate: reason,
    Withdraw: nothing,
    CorrectAccount: z.strictObject({ iban: name }),
    Settle: payment,
    Close: reason,
  },
  events: {
    Submitted: submission,
    Assessed: z.strictObject({ person: name, summary: text }),
    Approved: approver,
    Granted: nothing,
    Declined: reason,
    Escalated: reason,
    Withdrawn: nothing,
    AccountCorrected: z.strictObject({ person: name, iban: name }),
    Paid: payment,
  },
  handle({ status, person, approvers }, { type, data }) {
    if (!allowedIn[type].includes(status)) return reject('wrong_status', `The claim's status is "${status}".`)
    switch (type) {
      case 'Submit':
        return { type: 'Submitted', data }
      case 'Assess':
        return { type: 'Assessed', data: { person, ...data } }
      case 'Approve':
        if (approvers.includes(data.by)) return reject('same_approver', 'Another person must approve.')
        if (approvers.length === 0) return { type: 'Approved', data }
        return [
          { type: 'Approved', data },
          { type: 'Granted', data: {} },
        ]
      case 'Decline':
      case 'Close':
        return { type: 'Declined', data }
      case 'Escalate':
        return { type: 'Escalated', data }
      case 'Withdraw':
        return { type: 'Withdrawn', data }
      case 'CorrectAccount':
        return { type: 'AccountCorrected', data: { person, ...data } }
      case 'Settle':
        return { type: 'Paid', data }
    }
  },
  apply: (state, { type, data }) => ({
    status: statusAfter[type] ?? state.status,
    person: type === 'Submitted' ? data.person : state.person,
    approvers: type === 'Approved' ? [...state.approvers, data.by] : state.approvers,
  }),
  subject: ({ data }) => ('person' in data ? data.person : undefined),
  personal: {
    Submitted: { person: 'keep', policy: 'keep', cents: 'keep', text: () => 'erased', iban: () => 'erased' },
    Assessed: { person: 'keep', summary: () => 'erased' },
    AccountCorrected: { person: 'keep', iban: () => 'erased' },
  },
})

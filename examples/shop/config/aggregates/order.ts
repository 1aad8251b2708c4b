// An order holds seats for ten minutes, and tracks their payment and their refund.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const holdMs = 10 * 60_000

const hold = z.strictObject({
  show: z.string().min(1),
  customer: z.string().min(1),
  seats: z.array(z.string().min(1)).min(1).max(10),
  cents: z.int().positive(),
})

type Hold = z.infer<typeof hold>

/** The status of an order after each of its events. */
export const statusAfter = {
  SeatsHeld: 'held',
  HoldExpired: 'expired',
  PaymentRequested: 'paying',
  PaymentRecorded: 'paid',
  PaymentFailed: 'held',
  PaymentOutcomeUnknown: 'unknown',
  RefundRequested: 'refunding',
  Refunded: 'refunded',
} as const

export type OrderStatus = (typeof statusAfter)[keyof typeof statusAfter]

export interface Order extends Hold {
  readonly status: 'none' | OrderStatus
  readonly until: string
  /** The number of the latest payment. A customer can try another card after a decline. */
  readonly payment: number
  readonly chargeId: string
}

/** An order keeps its seats while the customer may have been charged. */
export const hasSeats = (status: Order['status']): boolean =>
  status === 'held' || status === 'paying' || status === 'unknown' || status === 'paid'

const payment = z.int().positive()
const text = z.string()
const cents = z.int().positive()
const nothing = z.strictObject({})

export default defineAggregate({
  type: 'order',
  emptyState: {
    status: 'none',
    show: '',
    customer: '',
    seats: [],
    cents: 0,
    until: '',
    payment: 0,
    chargeId: '',
  },
  events: {
    SeatsHeld: hold.extend({ until: text }),
    HoldExpired: nothing,
    PaymentRequested: z.strictObject({ payment, card: text, cents }),
    PaymentRecorded: z.strictObject({ show: text, cents, chargeId: text }),
    PaymentFailed: z.strictObject({ reason: text, until: text }),
    PaymentOutcomeUnknown: z.strictObject({ payment }),
    RefundRequested: z.strictObject({ chargeId: text }),
    Refunded: z.strictObject({ show: text, cents, refundId: text }),
  },
  commands: {
    HoldSeats: hold,
    ExpireHold: nothing,
    Pay: z.strictObject({ card: z.string().min(1) }),
    RecordCharge: z.strictObject({ payment, chargeId: z.string().min(1) }),
    RecordPaymentFailure: z.strictObject({ payment, reason: z.string() }),
    RecordChargeUnknown: z.strictObject({ payment }),
    Refund: nothing,
    RecordRefund: z.strictObject({ refundId: z.string().min(1) }),
  },
  // Each seat is a unique value, so an order gets all of its seats or is rejected with `claimed`.
  claims: ({ status, show, seats }: Order) =>
    hasSeats(status) ? seats.map(seat => `seat:${show}/${seat}`) : [],
  handle(order: Order, command, { time }) {
    const { status, show, cents, until } = order
    const isOpen = (payment: number): boolean =>
      payment === order.payment && (status === 'paying' || status === 'unknown')
    switch (command.type) {
      case 'HoldSeats': {
        if (status !== 'none') return reject('already_placed', 'This order already exists.')
        const until = new Date(Date.parse(time) + holdMs).toISOString()
        return { type: 'SeatsHeld', data: { ...command.data, until } }
      }
      case 'ExpireHold':
        return status === 'held' ? { type: 'HoldExpired', data: {} } : []
      case 'Pay':
        if (status !== 'held' || time >= until)
          return reject('not_held', 'This order has no seats that wait for a payment.')
        return {
          type: 'PaymentRequested',
          data: { payment: order.payment + 1, card: command.data.card, cents },
        }
      case 'RecordCharge': {
        const { payment, chargeId } = command.data
        // The activity and each copy of the webhook report the same charge.
        if (chargeId === order.chargeId) return []
        if (isOpen(payment)) return { type: 'PaymentRecorded', data: { show, cents, chargeId } }
        return reject(
          'unexpected_charge',
          `The charge ${chargeId} belongs to no open payment. Refund it manually.`,
        )
      }
      case 'RecordPaymentFailure': {
        const { payment, reason } = command.data
        return isOpen(payment) ? { type: 'PaymentFailed', data: { reason, until } } : []
      }
      case 'RecordChargeUnknown':
        return isOpen(command.data.payment) ? { type: 'PaymentOutcomeUnknown', data: command.data } : []
      case 'Refund':
        // Two activities may ask for the same refund.
        if (status === 'refunding' || status === 'refunded') return []
        if (status === 'paid') return { type: 'RefundRequested', data: { chargeId: order.chargeId } }
        return reject('not_paid', 'This order is not paid.')
      case 'RecordRefund':
        if (status === 'refunding') return { type: 'Refunded', data: { show, cents, ...command.data } }
        return reject('not_refunding', 'This order waits for no refund.')
    }
  },
  apply(order: Order, event): Order {
    const next = { ...order, status: statusAfter[event.type] }
    switch (event.type) {
      case 'SeatsHeld':
        return { ...next, ...event.data }
      case 'PaymentRequested':
        return { ...next, payment: event.data.payment }
      case 'PaymentRecorded':
        return { ...next, chargeId: event.data.chargeId }
      default:
        return next
    }
  },
})

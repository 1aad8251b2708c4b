// A show has seats at one price, and is on sale until it is cancelled. The orders know which seats are taken.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const details = z.strictObject({
  title: z.string().min(1),
  seats: z.array(z.string().min(1)).min(1),
  cents: z.int().positive(),
})

type Details = z.infer<typeof details>

export interface Show extends Details {
  readonly status: 'none' | 'on-sale' | 'cancelled'
}

export default defineAggregate({
  type: 'show',
  emptyState: { status: 'none', title: '', seats: [], cents: 0 },
  events: { ShowScheduled: details, ShowCancelled: z.strictObject({}) },
  commands: { ScheduleShow: details, CancelShow: z.strictObject({}) },
  handle({ status }: Show, command) {
    switch (command.type) {
      case 'ScheduleShow':
        if (status === 'none') return { type: 'ShowScheduled', data: command.data }
        return reject('already_scheduled', 'This show is already scheduled.')
      case 'CancelShow':
        if (status === 'on-sale') return { type: 'ShowCancelled', data: {} }
        return reject('not_on_sale', 'This show is not on sale.')
    }
  },
  apply: (show: Show, event): Show =>
    event.type === 'ShowScheduled' ? { ...event.data, status: 'on-sale' } : { ...show, status: 'cancelled' },
})

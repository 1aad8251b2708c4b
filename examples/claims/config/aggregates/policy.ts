// A policy covers claims up to an amount. Each claim reserves its part of the cover.
import { defineAggregate, reject } from 'glyn-node'
import { z } from 'glyn-node/zod'

const amount = z.strictObject({ cents: z.int().positive() })

export default defineAggregate({
  type: 'policy',
  emptyState: { isIssued: false, coverCents: 0 },
  commands: { Issue: amount, Reserve: amount, Release: amount },
  events: { Issued: amount, Reserved: amount, Released: amount },
  handle({ isIssued, coverCents }, { type, data }) {
    switch (type) {
      case 'Issue':
        return isIssued ? reject('already_issued', 'This policy exists already.') : { type: 'Issued', data }
      case 'Reserve':
        if (data.cents > coverCents)
          return reject('not_covered', `The policy covers only ${coverCents} cents.`)
        return { type: 'Reserved', data }
      case 'Release':
        return { type: 'Released', data }
    }
  },
  apply: ({ coverCents }, { type, data }) => ({
    isIssued: true,
    coverCents: coverCents + (type === 'Reserved' ? -data.cents : data.cents),
  }),
})

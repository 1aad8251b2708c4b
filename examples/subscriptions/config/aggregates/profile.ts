// The personal data of one user. Its id is the user's id, which is also the subject under which the name is encrypted.
import { defineAggregate } from 'glyn-node'
import { z } from 'glyn-node/zod'

const named = z.strictObject({ name: z.string().trim().min(1).max(80) })

export default defineAggregate({
  type: 'profile',
  emptyState: { name: '' },
  commands: { SetName: named, Erase: z.strictObject({}) },
  eventSchemas: { NameSet: named, ErasureRequested: z.object({}) },
  handle: (_state, command) =>
    command.type === 'SetName'
      ? { type: 'NameSet', data: command.data }
      : { type: 'ErasureRequested', data: {} },
  apply: (state, event) => (event.type === 'NameSet' ? event.data : state),
  // The request stays unencrypted, so that the activity can still read it when it repeats an erasure.
  subject: (event, id) => (event.type === 'NameSet' ? id : undefined),
})

// Makes a key database refuse calls after it was closed.
import { refuseAfterClose } from '../../../time/refuse-after-close.ts'
import type { KeyDatabase } from './key-database.ts'

export const closableKeyDatabase = (database: KeyDatabase): KeyDatabase =>
  refuseAfterClose(database, `key store ${database.location}`, {
    owner: 'rejects',
    create: 'rejects',
    transfer: 'rejects',
    join: 'rejects',
    changes: 'rejects',
    polls: 'rejects',
    close: 'closes',
  })

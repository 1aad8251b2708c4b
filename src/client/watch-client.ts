// Reports the unknown options of a client and of its calls. A client has no `status`, so it uses its log or a process warning.
import { watchCallFields } from '../api/input/call-fields.ts'
import { warnOfUnknownFields } from '../api/input/warn-unknown-fields.ts'
import { createSeenFields } from '../core/code/unknown-fields.ts'
import type { Log } from '../core/log.ts'

export function watchClient<Client extends object>(client: Client, log: Log | undefined): Client {
  const seen = createSeenFields()
  return watchCallFields(client, (owner, fields) => warnOfUnknownFields(owner, seen.add(owner, fields), log))
}

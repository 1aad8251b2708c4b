// State that all hooks of one client share.
import type { FetchClient } from '../fetch/create-client.ts'

/** Returns a function that creates the value at its first call for a client. */
export function perClient<Value>(create: (client: FetchClient) => Value): (client: FetchClient) => Value {
  const values = new WeakMap<FetchClient, Value>()
  return client => {
    const value = values.get(client) ?? create(client)
    values.set(client, value)
    return value
  }
}

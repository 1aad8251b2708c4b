// The clients of the outside services. They turn HTTP statuses into the errors that control a step's retries.
import { PermanentError, RetryAfterError, type StepContext } from 'glyn-node'

/** The model either wants the result of a tool, or has finished. */
export type Reply = { readonly tool: string } | { readonly summary: string }

/** `payment` is null if the transfer has bounced. */
export interface Transfer {
  readonly payment: string | null
}

async function post<Answer>(path: string, body: object, { idempotencyUuid, signal }: StepContext) {
  const url = process.env['SERVICES_URL']
  if (url === undefined) throw new Error('Set SERVICES_URL to the address of the services.')
  const headers = { 'content-type': 'application/json', 'idempotency-key': idempotencyUuid }
  const response = await fetch(url + path, { method: 'POST', headers, body: JSON.stringify(body), signal })
  const text = await response.text()
  if (response.ok) return JSON.parse(text) as Answer
  // Only this status proves that the service has refused the request.
  if (response.status === 422) throw new PermanentError(text)
  throw new RetryAfterError(response.headers.get('retry-after'), `${path} answered with ${response.status}`)
}

export const scan = (kind: string, text: string, step: StepContext) =>
  post<string>('/scan', { kind, text }, step)
export const askModel = (notes: readonly string[], step: StepContext) =>
  post<Reply>('/model', { notes }, step)
export const callTool = (tool: string, step: StepContext) => post<string>('/tool', { tool }, step)
export const mail = (to: string, text: string, step: StepContext) => post<null>('/mail', { to, text }, step)
export const pay = (claim: string, iban: string, cents: number, step: StepContext) =>
  post<Transfer>('/pay', { claim, iban, cents }, step)

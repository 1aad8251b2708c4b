// Tests the signature check that a route makes before it trusts a webhook.
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import test from 'node:test'
import { sign, verify } from '../config/_webhook-signature.ts'

test('only a recent signature of the same body, with the same secret, is accepted', () => {
  const check = (headers: Record<string, string>) => verify(new Headers(headers), Buffer.from('body'))
  process.env['WEBHOOK_SECRET'] = randomBytes(32).toString('base64')
  const ofAnotherSecret = sign('event-1', 'body')
  process.env['WEBHOOK_SECRET'] = randomBytes(32).toString('base64')

  assert.equal(check(sign('event-1', 'body')), 'event-1')
  assert.equal(check({}), undefined)
  assert.equal(check(ofAnotherSecret), undefined)
  assert.equal(check(sign('event-1', 'another body')), undefined)
  assert.equal(check(sign('event-1', 'body', Date.now() - 600_000)), undefined)
})

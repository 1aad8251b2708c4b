// Generates a client method for each operation that calls a node method.

import type { ReadOptions } from '../api/node-api.ts'
import { argumentsOf, type Call, type Operation } from '../api/operations/operation.ts'
import { type CalledApi, operations } from '../api/operations/operations.ts'
import { graceMs } from '../api/timeouts.ts'
import { hasCode } from '../core/errors.ts'
import { toParameter, toPath } from './call-arguments.ts'
import type { HttpCalls } from './http-calls.ts'

const defaultTimeoutMs = 10_000

export function createCalledApi(calls: HttpCalls): CalledApi {
  const api: Record<string, Record<string, unknown> | unknown> = {}
  for (const [route, operation] of Object.entries(operations)) {
    const { call } = operation
    if (call === undefined) continue
    const send = createSend(calls, { route, operation, call })
    const [first = '', second] = call.method.split('.')
    if (call.jsonMethod !== undefined)
      api[call.jsonMethod] = createSend(calls, { route, operation, call, isRaw: true })
    if (second === undefined) api[first] = send
    else api[first] = { ...(api[first] as object | undefined), [second]: send }
  }
  return api as unknown as CalledApi
}

function createSend(
  calls: HttpCalls,
  described: {
    readonly route: string
    readonly operation: Operation
    readonly call: Call
    readonly isRaw?: true
  },
): (...input: readonly unknown[]) => Promise<unknown> {
  const { operation, call } = described
  const { parameters = [], body } = operation
  const [method = '', path = ''] = described.route.split(' ')
  const pathArguments = [...path.matchAll(/:\w+/g)].length
  const count = argumentsOf(path, operation)
  const isInQuery = (name: string): boolean => parameters.some(parameter => parameter.name === name)
  const headerOf = (name: string): string | undefined =>
    isInQuery(name) ? undefined : parameters.find(parameter => parameter.sameAs === name)?.name

  return async (...input) => {
    const args = input.slice(0, count)
    const {
      signal,
      timeoutMs = call.timeoutMs ?? defaultTimeoutMs,
      ...others
    } = (input[count] ?? {}) as ReadOptions
    const options = Object.entries({ ...others, timeoutMs }).filter(([, value]) => value !== undefined)
    const inQuery = options
      .filter(([name]) => isInQuery(name))
      .map(([name, value]) => [name, toParameter(value)] as const)
    const inHeaders = options.flatMap(([name, value]) => {
      const header = headerOf(name)
      return header === undefined ? [] : [[header, String(value)] as const]
    })
    const inPath = args.slice(0, pathArguments)
    const filledPath = path.replaceAll(/:(\w+)/g, (_, field: string) => toPath({ [field]: inPath.shift() }))
    const inBody = args.slice(pathArguments)
    try {
      const answer = await calls.call({
        method: method as 'GET' | 'POST' | 'DELETE',
        path:
          inQuery.length === 0
            ? filledPath
            : `${filledPath}?${new URLSearchParams(Object.fromEntries(inQuery))}`,
        ...(body === undefined
          ? {}
          : {
              body:
                call.bodyArguments === undefined
                  ? inBody[0]
                  : Object.fromEntries([
                      ...call.bodyArguments.map((name, index) => [name, inBody[index]]),
                      ...options.filter(([name]) => !isInQuery(name) && headerOf(name) === undefined),
                    ]),
            }),
        headers: Object.fromEntries(inHeaders),
        timeoutMs: timeoutMs + graceMs,
        signal,
        isRaw: described.isRaw,
      })
      return call.fromBody === undefined ? answer : call.fromBody(answer as never)
    } catch (error) {
      if (call.nullIs !== undefined && hasCode(error, 'ENTITY_NOT_FOUND')) return null
      throw error
    }
  }
}

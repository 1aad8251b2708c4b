// Tells whether two callers share their async context, and so the stores of all `AsyncLocalStorage` instances.
import { AsyncResource } from 'node:async_hooks'

export type AsyncContext = readonly unknown[]

const idKeys = Object.getOwnPropertySymbols(new AsyncResource('GlynContext')).filter(key =>
  key.description?.endsWith('async_id_symbol'),
)

/**
 * Node.js cannot list its storages, but a new resource keeps their state under symbols, beside its two ids. That state is
 * one frame, or with `--no-async-context-frame`, one store for each storage. While a `destroy` hook is enabled, each resource
 * also has an object of its own, under `destroyed`.
 */
export function currentContext(): AsyncContext {
  const resource = new AsyncResource('GlynContext')
  return Object.getOwnPropertySymbols(resource)
    .filter(key => !idKeys.includes(key) && key.description !== 'destroyed')
    .map(key => Reflect.get(resource, key) as unknown)
}

export const isSameContext = (one: AsyncContext, other: AsyncContext): boolean =>
  one.length === other.length && one.every((value, index) => value === other[index])

// Gives each plugin of a shared thread its own instances of its modules. Node's module cache is keyed by URL, so a scope is a
// parameter in the URLs of the plugin's files.

/** Identifies one load of a plugin in a shared thread. */
export type ScopeId = number

/** The scope of all modules whose URLs have none, which includes a plugin that has the thread to itself. */
export const noScope: ScopeId = 0

const parameter = /[?&]glyn-scope=(\d+)/
const parameters = new RegExp(parameter, 'g')

export const scopeIdOf = (url: string | undefined): ScopeId =>
  Number(parameter.exec(url ?? '')?.[1] ?? noScope)

/** Removes the scope from a URL, or from all URLs in a stack trace. */
export const withoutScope = (text: string): string => text.replaceAll(parameters, '')

export function inScope(url: string, id: ScopeId): string {
  if (id === noScope) return url
  const scoped = new URL(withoutScope(url))
  scoped.search += `${scoped.search === '' ? '' : '&'}glyn-scope=${id}`
  return scoped.href
}

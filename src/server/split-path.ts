// Recognises a path in which a slash has split an id. Either the caller did not encode it, or a proxy has decoded it.
import { operations } from '../api/operations/operations.ts'

/** Matches `METHOD /path` of these routes. `text` is the pattern of the parameters that may contain any character. */
export const patternOf = (routes: readonly string[], text = '[^/]+'): RegExp =>
  new RegExp(
    `^(?:${routes.map(route => route.replace(/:(id|of|text|question)\b/, text).replaceAll(/:\w+/g, '[^/]+')).join('|')})$`,
  )

const whole = patternOf(Object.keys(operations))
const split = patternOf(Object.keys(operations), '.+')

/** `call` is `METHOD /path`, without a query. */
export const isSplitPath = (call: string): boolean => split.test(call) && !whole.test(call)

export const splitPathAdvice =
  'A slash in an id must arrive as %2F. If you have sent that, a proxy has decoded it, as nginx does when proxy_pass has a path. Pass on the path unchanged, as deploy/nginx.conf does'

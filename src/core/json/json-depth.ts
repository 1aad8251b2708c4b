// Limits the nesting of JSON from end users.
import { GlynError } from '../errors.ts'

/** Deeper values could be stored, and then overflow the stack or SQLite's JSON functions in a reader that all tenants share. */
const depthMax = 1000

/** Throws INVALID_ARGUMENT if the JSON text is nested too deeply. */
export function checkDepth(json: string): void {
  if (json.length <= depthMax) return
  let depth = 0
  let isInString = false
  for (let index = 0; index < json.length; index += 1) {
    const character = json[index]
    if (character === '\\') index += 1
    else if (character === '"') isInString = !isInString
    else if (isInString) continue
    else if (character === '[' || character === '{') depth += 1
    else if (character === ']' || character === '}') depth -= 1
    if (depth > depthMax)
      throw new GlynError(
        'INVALID_ARGUMENT',
        `the JSON is nested too deeply; allowed for a user: ${depthMax} levels`,
      )
  }
}

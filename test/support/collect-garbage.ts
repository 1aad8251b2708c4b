// Forces a garbage collection.
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

setFlagsFromString('--expose-gc')
export const collectGarbage = runInNewContext('gc') as () => void
// While a flag is changed, V8 rejects cached code, which slows down every later import and thread of the process.
setFlagsFromString('--no-expose-gc')

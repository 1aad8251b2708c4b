// `glyn-node/zod` re-exports this package's zod, so that a config folder needs no dependencies. It is a separate entry
// point so that query threads that import the library do not load zod.
export { z } from 'zod'

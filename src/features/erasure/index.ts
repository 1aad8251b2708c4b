// Erasure of personal data: events are encrypted with a key for each subject, and `forget` destroys the keys.
export { assembleErasure } from './assemble-erasure.ts'
export type { Erasure } from './erasure.ts'
export { createErasureApi } from './erasure-api.ts'
export { pageMax, pagesOf } from './key-pages.ts'
export { formatKnownKeys, parseKnownKeys } from './known-keys-codec.ts'
export { lostReference } from './lost-keys.ts'

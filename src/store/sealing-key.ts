// The size of an AES-256 key.
export const keyBytes = 32

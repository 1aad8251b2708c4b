// Tells the names that a bundler has hashed from those that a person has chosen. A wrong "no" costs one revalidation, and a
// wrong "yes" keeps an outdated file for a year, so a doubtful name counts as a person's.

/** People rarely name such files like a hash. */
const code = /\.([cm]?js|css|wasm)(\.map)?$/
/** Such as `31dec2026` and `20260101a`. */
const hexDate = /^(\d*(feb|dec)\d+|[a-f]?\d+[a-f]?)$/
/** Consists of pronounceable words, numbers and separate abbreviations, such as `SemiBold`, `iPhone15` and `v2-en-US`. */
const onlyWords =
  /^((i?(?=[AEIOUS]|.[aeiouyhlr])[A-Z])?[a-z]{2,}|(?<![a-zA-Z])([A-Z]{2,}|[vx])(?![a-zA-Z])|[-_\d])+$/
/** Contains a syllable, a year or a repeated separator, such as `iPadPro2`, `H1FY2026` and `A4-v2-DE`. */
const someWord = /[A-Za-z][aeiou][a-z]{2}|[A-Za-z][a-z][aeiouy][a-z]|[A-Z][aeiou][a-z]|\d{4}|([-_]).*\1/

/** Recognises `main.3f2a1b9c.js` and Vite's `assets/index-BxK3a9_f.js`, but not `assets/Inter-SemiBold.woff2`. */
export function hasHash(name: string): boolean {
  const [isCode, isAsset] = [code.test(name), name.startsWith('assets/')]
  const [, separator, hex] = /([.-])([\da-f]{8,})\.[\w.]+$/.exec(name) ?? []
  if (hex !== undefined)
    return /\d/.test(hex) && !hexDate.test(hex) && (isCode || isAsset || separator === '.')
  const [, hash = ''] = /-([\w-]{8})\.[\w.]+$/.exec(name) ?? []
  if (!isAsset || !/[A-Z]/.test(hash) || onlyWords.test(hash)) return false
  return isCode || (/[a-z]/.test(hash) && !someWord.test(hash))
}

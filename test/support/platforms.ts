// Lets tests run on every platform. A test of a feature that the platform lacks is skipped, with the reason.
import { mkdtempSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join, sep } from 'node:path'
import type { Test } from 'tap'

export const isWindows = process.platform === 'win32'

/** Spells a path of this platform as documents and expectations do. */
export const withSlashes = (path: string): string => path.replaceAll(sep, '/')

/** The options of a test about a POSIX feature, such as `needsPosix('file modes')`. */
export const needsPosix = (feature: string) => ({ skip: isWindows && `Windows has no ${feature}` })

/** The options of a test that needs Linux, such as `needsLinux('/proc')`. */
export const needsLinux = (feature: string) => ({
  skip: process.platform !== 'linux' && `this test needs ${feature} on Linux`,
})

/** The options of a test that links folders. Windows lets every user create a junction, but Wine has none. */
export const needsJunctions = () => ({ skip: isWindows && !hasJunctions() && 'this system has no junctions' })

function hasJunctions(): boolean {
  const folder = mkdtempSync(join(tmpdir(), 'glyn-junction-'))
  try {
    symlinkSync(join(folder, 'target'), join(folder, 'link'), 'junction')
    return true
  } catch (error) {
    if (error.code !== 'ENOTSUP') throw error
    return false
  } finally {
    rmSync(folder, { recursive: true })
  }
}

/** Asserts that only its owner can read and write the file. */
export function assertPrivate(t: Test, file: string): void {
  t.equal(statSync(file).mode & 0o777, 0o600, `${basename(file)} is private`, needsPosix('file modes'))
}

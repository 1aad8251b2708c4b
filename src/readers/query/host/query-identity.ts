// The identity of one query version: its name, its code, and whether it is the serving version.
import { hints } from '../../../core/text/terminal-hints.ts'
import type { FileHash } from '../../../plugin/plugin-parts.ts'
import type { KeptCode } from '../../../plugin/resolve-hook.ts'
import { mixedHash } from '../../../plugin/source-hashes.ts'
import { noUpcasters, type OwnUpcasters, type UpcasterHashes } from '../own-upcasters.ts'
import type { QueryDeclaration, QueryNames } from '../query-declaration.ts'
import {
  type CodeHashes,
  hashFiles,
  isSameCode,
  type QueryFingerprint,
  selectionOf,
} from '../rebuild-rule.ts'

export interface QueryIdentityInit {
  /** A provisional name, used until the file is loaded. */
  readonly name: string
  readonly file: string | null
  /**
   * The hash of a definition passed in code. The hash of a file covers its imports, so it is known only after loading.
   */
  readonly contentHash: string
  readonly isServing: boolean
  /** Whether the version that this one will replace has a complete read model. */
  isOtherAnswering?(): boolean
}

type CodeParts = readonly FileHash[]

export interface LoadedQuery {
  readonly declaration: QueryDeclaration
  readonly code: KeptCode | null
  readonly upcasters: OwnUpcasters | undefined
}

export interface QueryIdentity extends QueryNames {
  readonly file: string | null
  readonly version: number
  /** The hashes of the code that was loaded last. */
  readonly hashes: CodeHashes
  /** The files that were loaded, up to the failure if loading failed. Empty if unknown. */
  readonly parts: CodeParts
  /** A copy of the loaded code. A crashed thread restarts with this copy, even if the files have changed. */
  readonly kept: KeptCode | null
  /** The upcasters that its thread has loaded. */
  readonly upcasters: UpcasterHashes
  /** False while this version is being built alongside the serving version. */
  readonly isServing: boolean
  /** Null until the query is loaded. */
  readonly declaration: QueryDeclaration | null
  /** Meaningful once the query is loaded. */
  fingerprint(): QueryFingerprint
  /** Records what a thread has loaded. `code` is null for a definition passed in code. */
  learn(loaded: LoadedQuery): void
  /** Adopts the names, the files and the number of copies of another version that has the same code. */
  follow(
    other: Pick<QueryIdentity, 'name' | 'formerly' | 'kept' | 'parts' | 'hashes'> &
      Partial<Pick<QueryIdentity, 'declaration'>>,
  ): void
  learnParts(parts: CodeParts): void
  /** Records that the code has opened its read model, so that `forgetUntrusted` keeps it. */
  trustCode(): void
  /** Discards the copy of the code, so that the next thread reads the files again. */
  forgetCode(): void
  /** Discards the copy of the code, unless that code has opened its read model before. */
  forgetUntrusted(): void
  serve(): void
  /** Names this version in messages. */
  label(): string
  /** The log fields of this version. */
  fields(): { readonly query: string; readonly file: string | null }
}

export function createQueryIdentity(init: QueryIdentityInit): QueryIdentity {
  const { file } = init
  let { name, isServing } = init
  let hashes: CodeHashes = { contentHash: init.contentHash, linkedHash: '', includedHash: '' }
  let formerly = name
  let parts: CodeParts = []
  let kept: KeptCode | null = null
  let isTrusted = false
  let upcasters = noUpcasters.hashes
  let declaration: QueryDeclaration | null = null

  const learnParts = (learned: CodeParts): void => {
    parts = learned.map(part => ({ file: part.file, hash: part.hash }))
  }

  const forgetCode = (): void => {
    kept = null
    isTrusted = false
  }

  return {
    file,
    get name() {
      return name
    },
    get formerly() {
      return formerly
    },
    get version() {
      return declaration?.version ?? 1
    },
    get hashes() {
      return hashes
    },
    get parts() {
      return parts
    },
    get kept() {
      return kept
    },
    get upcasters() {
      return upcasters
    },
    get isServing() {
      return isServing
    },
    get declaration() {
      return declaration
    },
    fingerprint: () => ({
      version: declaration?.version ?? 1,
      rebuildOn: declaration?.rebuildOn,
      ...hashes,
      selection: selectionOf(declaration ?? {}),
    }),
    learn(loaded) {
      declaration = loaded.declaration
      name = declaration.name
      formerly = declaration.formerly
      upcasters = (loaded.upcasters ?? noUpcasters).hashes
      if (loaded.code === null) return
      const found = hashFiles(loaded.code.parts, declaration)
      // Kept code reads its included files from the disk, where they may have changed.
      const isMixed = kept !== null && !isSameCode(hashes, found)
      hashes = isMixed ? { ...hashes, codeHash: mixedHash, includedHash: mixedHash } : found
      kept = loaded.code
      learnParts(kept.parts)
    },
    follow(other) {
      name = other.name
      formerly = other.formerly
      if (other.kept !== null) [kept, hashes] = [other.kept, other.hashes]
      declaration &&= { ...declaration, name, formerly, copies: (other.declaration ?? declaration).copies }
      learnParts(other.parts)
    },
    learnParts,
    trustCode() {
      isTrusted = true
    },
    forgetCode,
    forgetUntrusted() {
      if (!isTrusted) forgetCode()
    },
    serve() {
      isServing = true
    },
    label: () => `${isServing ? '' : 'the new version of '}query ${name}`,
    fields() {
      const effect =
        !isServing && init.isOtherAnswering?.() ? 'The previous version still answers.' : undefined
      return { query: name, file, ...hints({ subject: file ?? name, isComplete: true, effect }) }
    },
  }
}

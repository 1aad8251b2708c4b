// What a checker found: a broken promise, and what it is about.

export interface Violation {
  /** Of docs/contributing/architecture.md, `removed` and `restore` for what is promised of those, or `run` where the run itself did not get to its end. */
  readonly guarantee: 'G1' | 'G2' | 'G3' | 'G4' | 'G5' | 'removed' | 'restore' | 'run'
  readonly text: string
  readonly aggregate?: string
  readonly commandId?: string
}

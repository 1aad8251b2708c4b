/** An option of the HTTP API and the CLI. */
export interface Option {
  /** The text for the OpenAPI document. */
  readonly description?: string
  /** JSON Schema. */
  readonly schema: Readonly<Record<string, unknown>>
  /** The CLI flag and its help text. Omitted if the CLI defines its own flag, such as `--timeout 5s`. */
  readonly flag?: readonly [form: string, help: string]
  /** Converts a CLI value that is not JSON to the required object. */
  fromText?(text: string): object
  /** Throws INVALID_ARGUMENT that names the option as its caller does, its value and what is allowed. */
  check?(value: unknown, name: string): void
}

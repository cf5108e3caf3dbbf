// The format in which each dialect provides its commands to own-job.ts.

/** Shell functions `command_NAME`, and the names. */
export interface OwnCommands {
  readonly names: readonly string[]
  readonly functions: string
}

// Defines the format in which each dialect provides its commands to own-job.ts.

/** Command names, and a shell function `command_NAME` for each. */
export interface OwnCommands {
  readonly names: readonly string[]
  readonly functions: string
}

// The files of an exported ledger, wherever they are: a directory, a node, a browser.

export interface LogFiles {
  /** The name for people. */
  readonly name: string
  /** Why nothing can be read, if that is known. */
  readonly absence?: string
  /**
   * At most `bytesMax` + 1 bytes of a file, so that a longer file is noticed. Undefined when there
   * is none.
   */
  read(path: string, bytesMax: number): Promise<Uint8Array | undefined>
}

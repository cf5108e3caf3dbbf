// Abstracts access to the files of an exported ledger in a directory, a daemon or a browser.

export interface LogFiles {
  /** The display name. */
  readonly name: string
  /** Whether the site's daemon serves the files, so that each read returns its current head. */
  readonly isLive?: boolean | undefined
  /** The reason why nothing can be read, if known. */
  readonly absence?: string
  /**
   * Reads at most `bytesMax` + 1 bytes, so that an oversized file can be detected. Returns
   * undefined if the file does not exist.
   */
  read(path: string, bytesMax: number): Promise<Uint8Array | undefined>
  /** Yields the text of an existing file of any size in pieces. Only directories support this. */
  text?(path: string): AsyncIterable<string>
}

/** Names the likely cause of an invalid signed file, which never contains a carriage return. */
export function lineEndHint(bytes: Uint8Array | undefined): string {
  return bytes?.includes(0x0d)
    ? '; its line ends were converted, so transfer the export as an archive'
    : ''
}

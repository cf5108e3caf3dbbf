// Limits the size of a ledger verification in the browser.

/**
 * A browser gives a page 4 GiB and, unlike the command, cannot spill records to disk. Verification
 * uses 0.3 GiB plus 0.6 GiB per million entries.
 */
const entriesMax = 4_000_000

/** @throws if the entries exceed the browser's memory */
export function checkMemory(entries: number): void {
  if (entries <= entriesMax) return
  throw new Error(
    `the ledgers have ${entries} entries, but a browser can verify at most ${entriesMax}; use ` +
      'gridnode audit verify, or select fewer ledgers',
  )
}

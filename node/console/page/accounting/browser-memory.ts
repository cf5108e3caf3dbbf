// How large a check of ledgers may be in a browser.

/**
 * A browser gives a page 4 GiB, and cannot put records aside on the disk as the command does. The
 * check takes 0.3 GiB, and 0.6 GiB more for each million entries.
 */
const entriesMax = 4_000_000

/** @throws when so many entries are too many for a browser */
export function checkMemory(entries: number): void {
  if (entries <= entriesMax) return
  throw new Error(
    `the ledgers have ${entries} entries, and a browser has memory for ${
      entriesMax
    }; use gridnode verify, or give fewer of them`,
  )
}

// Words of commands that pages show to be copied. Addresses of pages have some of them, and
// whoever made a link could have written anything there.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { plain } from './format.ts'

/** One word for a shell, and nothing that a terminal obeys. */
export function commandWord(text: string): string {
  return quotedWord(plain(text))
}

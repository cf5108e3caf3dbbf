// Quotes arguments in the commands that pages offer for copying. Some come from the URL and are
// untrusted.

import { quotedWord } from '../../../../protocol/base/shell-word.ts'
import { plain } from './format.ts'

/** Returns one shell word without terminal control characters. */
export function commandWord(text: string): string {
  return quotedWord(plain(text))
}

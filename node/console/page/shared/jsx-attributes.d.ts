// Declares the HTML attributes that the console uses and preact's types lack.

import 'preact'

declare module 'preact' {
  interface HTMLAttributes<RefType extends EventTarget = EventTarget> {
    /** Selects a directory instead of files. */
    webkitdirectory?: RefType extends HTMLInputElement ? boolean : never
  }
}

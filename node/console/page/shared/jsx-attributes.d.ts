// Declares the HTML attributes that the console uses and preact's types lack.

import 'preact'

declare module 'preact' {
  interface HTMLAttributes<RefType extends EventTarget = EventTarget> {
    /** Makes a file input select a directory. */
    webkitdirectory?: RefType extends HTMLInputElement ? boolean : never
  }
}

// A button that copies the job as a command. If the clipboard is unavailable, it displays the
// command.

import { useState } from 'preact/hooks'
import type { Rendered } from '../shared/html.ts'

/** @param leftOut a note on what the command omits */
export function CopyCommand({
  command,
  leftOut,
  isReady,
}: {
  command: () => string
  leftOut: string
  isReady: boolean
}): Rendered {
  const [copied, setCopied] = useState({ text: '', isShown: false })
  const copy = async (): Promise<void> => {
    const text = command()
    const isShown = await (
      navigator.clipboard?.writeText(text) ?? Promise.reject(new Error())
    ).then(
      () => false,
      () => true,
    )
    setCopied({ text, isShown })
  }
  const isPresent = copied.text !== '' && copied.text === command()
  return (
    <>
      <button type="button" class="link" disabled={!isReady} onClick={() => void copy()}>
        Copy as command
      </button>
      <span class="note" role="status">
        {isPresent && !copied.isShown && `Copied${leftOut}`}
      </span>
      {isPresent && copied.isShown && (
        <pre class="text" tabIndex={0} aria-label="command">
          {copied.text}
        </pre>
      )}
    </>
  )
}

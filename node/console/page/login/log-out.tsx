// The Log out button of the header.

import { useState } from 'preact/hooks'
import { Dialog } from '../shared/controls.tsx'
import type { Rendered } from '../shared/html.ts'
import { Icon } from '../shared/icon.tsx'
import { logOut } from '../shared/session.ts'

export function LogOut(): Rendered {
  const [hasFailed, setFailed] = useState(false)
  const onClick = (): void => void logOut().catch(() => setFailed(true))
  return (
    <>
      <button type="button" class="top-action" title="Log out" onClick={onClick}>
        <Icon name="logout" />
        <span>Log out</span>
      </button>
      {hasFailed && (
        <Dialog title="You are still logged in" onClose={() => setFailed(false)}>
          <p>
            The site did not confirm the logout. Try again, or clear this site’s data in your
            browser.
          </p>
        </Dialog>
      )}
    </>
  )
}

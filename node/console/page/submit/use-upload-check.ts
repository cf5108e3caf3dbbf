// Checks dropped files in the background while the user edits the job.

import { useEffect, useState } from 'preact/hooks'
import { leavingOut, type Dropped } from './dropped.ts'
import { seldom } from './throttle.ts'
import { lookAhead, notLooked, type Ahead } from './upload-check.ts'
import { missingOf } from './upload.ts'

/** @param change receives the remaining files if some cannot be read */
export function useAhead(dropped: Dropped, change: (dropped: Dropped) => void): Ahead {
  const [ahead, setAhead] = useState(notLooked)
  useEffect(() => {
    setAhead(notLooked)
    if (dropped.files.length === 0) return
    const stop = new AbortController()
    const { signal } = stop
    const throttled = seldom(setAhead)
    lookAhead(dropped.files, {
      signal,
      missing: missingOf,
      tell: (now) => (now.isOver ? setAhead(now) : throttled(now)),
    }).then(
      (unreadable) => {
        if (signal.aborted || unreadable.length === 0) return
        change(leavingOut(dropped, unreadable, 'cannot be read'))
        // If the site is unreachable, the uploaded share stays unknown. Nothing depends on it.
      },
      () => {},
    )
    return () => stop.abort()
  }, [dropped])
  return ahead
}

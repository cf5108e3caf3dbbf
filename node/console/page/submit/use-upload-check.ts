// Looks at dropped files while their owner goes on with the job.

import { useEffect, useState } from 'preact/hooks'
import { leavingOut, type Dropped } from './dropped.ts'
import { seldom } from './throttle.ts'
import { lookAhead, notLooked, type Ahead } from './upload-check.ts'
import { missingOf } from './upload.ts'

/** @param change takes what is left when some files cannot be read */
export function useAhead(dropped: Dropped, change: (dropped: Dropped) => void): Ahead {
  const [ahead, setAhead] = useState(notLooked)
  useEffect(() => {
    setAhead(notLooked)
    if (dropped.files.length === 0) return
    const stop = new AbortController()
    const { signal } = stop
    const tellSome = seldom(setAhead)
    lookAhead(dropped.files, {
      signal,
      missing: missingOf,
      tell: (now) => (now.isOver ? setAhead(now) : tellSome(now)),
    }).then(
      (unreadable) => {
        if (signal.aborted || unreadable.length === 0) return
        change(leavingOut(dropped, unreadable, 'it cannot be read'))
        // Without the site it is not known what is there. Nothing else waits for that.
      },
      () => {},
    )
    return () => stop.abort()
  }, [dropped])
  return ahead
}

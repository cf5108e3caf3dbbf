// Checks dropped files in the background while the user edits the job.

import { useEffect, useState } from 'preact/hooks'
import { skipping, type Dropped } from './dropped.ts'
import { throttle } from './throttle.ts'
import { checkUpload, notChecked, type UploadCheck } from './upload-check.ts'
import { missingOf, whyTooLarge } from './upload.ts'

/** @param change receives the remaining files if some cannot be read */
export function useUploadCheck(dropped: Dropped, change: (dropped: Dropped) => void): UploadCheck {
  const [ahead, setAhead] = useState(notChecked)
  useEffect(() => {
    setAhead(notChecked)
    if (dropped.files.length === 0) return
    const stop = new AbortController()
    const { signal } = stop
    const throttled = throttle(setAhead)
    const check = async (): Promise<readonly string[]> => {
      const refusal = await whyTooLarge(dropped.files)
      if (refusal && !signal.aborted) setAhead({ ...notChecked, refusal })
      if (refusal) return []
      return checkUpload(dropped.files, {
        signal,
        missing: missingOf,
        tell: (now) => (now.isOver ? setAhead(now) : throttled(now)),
      })
    }
    check().then(
      (unreadable) => {
        if (signal.aborted || unreadable.length === 0) return
        change(skipping(dropped, unreadable, 'cannot be read'))
        // If the site is unreachable, the uploaded share stays unknown. Nothing depends on it.
      },
      () => {},
    )
    return () => stop.abort()
  }, [dropped])
  return ahead
}

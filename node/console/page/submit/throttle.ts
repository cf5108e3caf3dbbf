// Throttles progress updates to a few per second, so that thousands of files do not cause thousands
// of renders.

const intervalMs = 200

export function throttle<Args extends readonly unknown[]>(
  callback: (...args: Args) => void,
): (...args: Args) => void {
  let lastCallMs = 0
  return (...args) => {
    if (performance.now() - lastCallMs < intervalMs) return
    lastCallMs = performance.now()
    callback(...args)
  }
}

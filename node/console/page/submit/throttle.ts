// Tells of progress a few times a second, so that thousands of files do not draw the page thousands
// of times.

const tellMs = 200

export function seldom<Words extends readonly unknown[]>(
  tell: (...words: Words) => void,
): (...words: Words) => void {
  let toldMs = 0
  return (...words) => {
    if (performance.now() - toldMs < tellMs) return
    toldMs = performance.now()
    tell(...words)
  }
}

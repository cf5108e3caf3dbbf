// Parses the times that schedulers print. Their commands run with TZ=UTC0, because they print times in
// the caller's time zone without identifying it.

/** `Date.parse` reads these, but would also find a date in almost any other text. */
const formats = [
  /^\d{4}-\d\d-\d\d \d\d:[\d:.]+$/,
  /^(?:\w{3} )?\w{3} +\d+ [\d:]{5,8} \d{4}$/,
  /^\d\d\/\d\d\/\d{4} [\d:.]+$/,
]

/**
 * Parses `2026-11-20T18:13:08`, `2026-11-20 18:13:08.123456`, `Fri Nov 20 18:13:08 2026` with or
 * without its weekday, or `11/20/2026 18:13:08`. Returns 0 for other input.
 */
export function parseUtcTime(text = ''): number {
  const bare = text.trim().replace(/(?<=\d)T/, ' ')
  const epochMs = formats.some((one) => one.test(bare)) ? Date.parse(`${bare} UTC`) : 0
  return epochMs > 0 ? epochMs : 0
}

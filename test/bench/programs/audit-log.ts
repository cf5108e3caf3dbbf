// Runs one audit and prints a line of JSON: the number of entries, and the peak memory in MiB.

import { findLogs } from '../../../cli/verify/log-files.ts'
import { verifyLogs } from '../../../cli/verify/verify.ts'

const report = await verifyLogs(await findLogs(process.argv.slice(2)))
if (report.verdict !== 'holds') throw new Error(`the bench's own log: ${report.verdict}`)
const entries = report.logs.reduce((sum, log) => sum + log.entries, 0)
const peakMib = Math.round(process.resourceUsage().maxRSS / 1024)
console.log(JSON.stringify({ entries, peakMib }))

// Response types of the local API for price lists.

import type { priceRow, pricesResponse } from './schemas/prices.ts'
import type { Described } from './schemas/schema.ts'

export type PriceRowResponse = Described<typeof priceRow>
export type PricesResponse = Described<typeof pricesResponse>

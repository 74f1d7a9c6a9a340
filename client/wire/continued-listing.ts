/**
 * The value of `Accept` for a listing of the present. Its later pages may name the revision of the first page. Unlike a
 * read of the past, they then omit the keys that are past their date.
 */
export const continuedListing = "application/json; dates=now";

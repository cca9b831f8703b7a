mod json_rows;
mod requests;

//! A pandas `RangeIndex`: a column of evenly spaced numbers, which is stored only in the metadata.

use parquet::file::metadata::FileMetaData;

pub struct RangeIndex {
    pub name: String,
    start: i64,
    step: i64,
}

impl RangeIndex {
    /// Returns the range index of a file, if it has a name that no column has.
    pub fn of(file: &FileMetaData) -> Option<Self> {
        let pandas = file
            .key_value_metadata()?
            .iter()
            .find(|pair| pair.key == "pandas")?;
        let pandas: serde_json::Value = serde_json::from_str(pandas.value.as_deref()?).ok()?;
        let index = pandas.pointer("/index_columns/0")?;

        let columns = file.schema().get_fields();
        let name = index["name"]
            .as_str()
            .filter(|name| columns.iter().all(|column| column.name() != *name))?;
        let start = index["start"].as_i64()?;
        let stop = index["stop"].as_i64()?;
        let step = index["step"].as_i64()?;

        // Another program may have removed rows but kept the metadata.
        let rows = stop.abs_diff(start).div_ceil(step.unsigned_abs().max(1));
        (i64::try_from(rows) == Ok(file.num_rows())).then(|| Self {
            name: name.to_owned(),
            start,
            step,
        })
    }

    /// Returns the value in `row`, which is counted from 1.
    pub fn at(&self, row: u64) -> i128 {
        i128::from(self.start) + i128::from(self.step) * (i128::from(row) - 1)
    }
}

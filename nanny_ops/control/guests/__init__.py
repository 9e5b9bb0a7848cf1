"""The one record of each guest: which guest a report is about, and what stays with that guest wherever it turns up."""
